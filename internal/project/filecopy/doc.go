// Package filecopy is the manager's half of "swarmctl cp". It decides which container a copy reaches, and whether it may.
//
// A copy is one tar archive in a session of package nodelink, with the rights, the limits and the audit entry of a command.
// Package filecopyclient packs and unpacks the local files, and package filecopynode calls the engine's archive API.
//
//   - A replica that does not run is reached only in a container that has its current spec, files and data.
//   - No copy starts or succeeds while the service is moved or restored, or while a new task takes the container's files.
//   - The second output of a copy lists the task's secrets and configs. swarmctl leaves them out of a download, and
//     refuses to upload over them.
//   - Only admins reach an engine whose archive API a container can redirect to the host's files.
package filecopy
