// Package cli implements swarmctl.
//
// Commands call a manager's API through its unix socket, ssh or the user port. swarmctl stores only the user's contexts,
// and a record of the images that "up --prepare" has built.
//
// Some work happens here because only this machine has what it needs: swarmctl reads a project's files, builds and
// uploads its images, and sets up machines over ssh. The leader runs a deploy, and swarmctl follows it. swarmctl runs
// the deploy itself only if the leader cannot store it: during a takeover's trial, or for a very large stack.
//
// Data goes to standard output; progress and warnings go to standard error. Tables are meant for people.
// "-o json" is stable: protojson with proto field names, an array for a list and an object
// for an inspect. An object can be given by name, ID or a unique prefix of either.
//
// A request is retried for a few seconds only if the manager reports that it had no effect,
// such as during an election. See [ExitStatus] for exit statuses.
package cli
