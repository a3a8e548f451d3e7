// Package logins stores registry logins, chooses the one with which a task pulls its image, and
// implements the Registries service.
//
// Guarantees:
//   - A stored password goes only to its registry and to the nodes that must pull an image within its
//     scope. It is never written to a service or task.
//   - Of a stored login and a service's own, the one that was given later wins. The order is recorded
//     in the transaction that gives a service a login, so no clock is involved.
//   - Credential helpers and registries are called with a timeout, outside of transactions and control
//     loops, and only on behalf of a request or a task. Nothing runs in the background.
package logins
