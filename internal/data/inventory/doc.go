// Package inventory finds out which local volumes the paired engines have. Package claims has the rules that
// compare the reports with the claims.
//
// Package inventorynode answers on the node.
//
// On the leader, [Server.Run] asks every 15 seconds, when the claims on a node change, and when the scheduler is
// about to start a task. It answers each of the scheduler's requests, if only with a failure, so a node that does
// not report delays a task by a bounded time. Only changes are replicated.
//
// A [FolderGate] holds a task back while the disk with one of its folders is not mounted.
//
// [Server.Current] gives plans and listings the present state, on any manager and without storing it.
package inventory
