// Package dockerapi serves the Docker Engine API for a Skep node.
//
// Swarm routes become calls to the node's gRPC server, so they get its authorization, validation,
// leader forwarding and linearizable reads. Package convert translates the objects. All other
// routes go to the local Docker Engine, if there is one. Networks, volumes, events, info and
// version combine both sources. Traefik gets the routes of package routing, from the manager's store.
//
// # Guarantees
//
//   - Requests for the engine's objects work without a quorum, and requests for the swarm's objects
//     work without the engine.
//   - Bodies sent to the engine are never rewritten. For an older engine only the URL changes, and
//     known options that it would silently ignore are rejected.
//   - Errors have Docker's status codes and JSON shape.
//   - Responses never contain secret data or registry credentials.
//   - A client that stops reading events or logs holds a bounded amount of memory.
//
// The handler does not authenticate clients. It applies the rights of the rights.Caller in a request's
// context, and a request without one may do everything.
package dockerapi
