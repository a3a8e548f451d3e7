// Package apply writes the networks, secrets, configs and services of a stack to a store.
//
// A [Deployment] writes through the Control service, so that service's validation is the only one. The same code
// runs on the cluster's store and, for a plan, on a fork of it. A rollback is a deployment of a stored revision, so
// it passes the same checks. A Deployment serves one request, and is not safe for concurrent use.
//
// # Guarantees
//
//   - An object that already matches the request is not written. A service therefore keeps its
//     rollback target, and a completed job does not run again.
//   - A task template with no differing field keeps its stored encoding, and so its tasks.
//   - Changed content of a secret or config creates a version with the next number. Content is
//     compared here and never hashed into a name, label or response.
//   - A version is collected only if no current spec, previous spec or wanted task uses it.
//   - With handover, a service is not written while a removed service's task on a node that is not
//     down holds a volume or port that it is about to use.
package apply
