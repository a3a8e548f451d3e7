// Package nodelinkserver is a manager's side of package nodelink. [Links] sends requests to nodes, and [Server]
// uses it to serve exec, port forwarding and stats, and to relay copies. [JobStreams] attaches to one-off tasks.
//
// Only the invited node can accept an invitation, and only once. A request is sent at most once.
// Nothing is stored, and nothing runs between requests.
package nodelinkserver
