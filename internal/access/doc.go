// Package access has no code. Its subpackages decide who may do and see what. The identities of nodes are in package ca,
// and the logins to registries in images/logins.
//
//   - users stores the users, and rights describes what the user behind a request may do.
//   - userport is the port for users. Its guard checks each method, reviews each transaction and filters each response,
//     so a handler needs no checks of its own. Its audit writes the audit log.
//   - featuregate lists every feature's RPCs, who may call them, and when the feature is available.
//   - remote connects swarmctl to another machine, and uitoken logs in to the dashboard.
//   - redact hides confidential values. keyfile and recoveryfile know the files that hold keys.
package access
