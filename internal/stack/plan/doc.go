// Package plan predicts what deploying a stack or updating a service would do. It also serves the gRPC service Previews.
//
// A [Planner] runs the deployment of package apply in a dry run, stage by stage, and compares the tasks and claims before
// and after. An error means that no prediction was possible. A plan has three kinds of findings:
//
//   - A problem makes the stack invalid, and always refuses the deploy. One object can have several problems.
//   - A loss is harm that a valid stack would do, such as starting a database without its data. It refuses a project's
//     deploy unless the user passes --accept-loss. For a stack file it is a warning. A rollback is not checked for losses.
//   - A remark, such as a warning or a note, refuses nothing.
//
// Only Record and AddRevision write to the cluster's store: they keep a prediction as a revision.
//
// # Terms
//
// docs/README.md defines the terms that users see. This package also relies on these:
//
//   - A project is a stack that is deployed from files written for Docker Compose. A stack file is written for Docker Swarm.
//   - A claim is the managers' record of which node has a replica's volume or folder. See package claims.
//   - An image volume is a volume that Skep names and mounts where Docker would create an anonymous volume, as for the
//     VOLUME of an image. See package imagevolume.
//   - A provisional volume is an image volume that a build fills or that belongs to a job. It counts as data only once it
//     has been written to. A disposable volume is provisional, or is mounted at a temporary path such as /tmp.
//   - A folder volume replaces the bind mount of a relative path, such as ./data, if the node does not have the project's folder.
//   - A sent file is a file of the project that swarmctl uploads as a config, in place of a bind mount.
//   - A shipped image is an image that swarmctl has uploaded to the managers, and that the nodes pull from there.
//   - A carry gives a new volume the files of the anonymous or provisional volume that it replaces.
//
// Many checks take three versions of a service: "declared" is the service in the request, "old" is the deployed service,
// and "written" is the service as the dry run has stored it. old is nil for a new service, and written for a removed service.
package plan
