// Package controlapi implements the Control service, the user-facing API of a swarm.
// Each method validates its request and writes one transaction. The control loops do
// the rest, such as creating the tasks of a service.
//
// # Guarantees
//
//   - A rejected request changes nothing. Only RemoveNode may need several
//     transactions, and it is safe to repeat.
//   - Checks against other objects (names, ports, secrets, configs) run in the
//     transaction that writes.
//   - Errors have a kind from package model. An update with a stale version is a
//     Conflict.
//   - Lists are ordered by ID. An object must match every filter field that is set, and
//     any value within a field. For secrets, configs and resources, one match among
//     names, name prefixes and ID prefixes is enough. Names are case-sensitive.
//   - A removed node is recorded as a read-only resource with the node's ID. Cluster
//     responses list all removed nodes.
//   - Responses never contain secret data, private keys, gossip keys or unlock keys.
//     Join tokens are visible to any caller that may read the cluster.
//
// # Concurrency
//
// All methods are safe for concurrent use. Responses share objects with the store's
// committed snapshot and must not be modified. Writes return once committed, and fail
// with Unavailable on a manager that is not the leader.
package controlapi
