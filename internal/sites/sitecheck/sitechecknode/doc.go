// Package sitechecknode is the node's half of package sitecheck: it lists the sockets of tasks, and sends requests to them.
//
// It reads where a task listens from /proc and never connects to find out, because programs such as MySQL block a
// host that connects and hangs up. It requests a site only over connections to one task: it resolves no name,
// follows no redirect to another host, and returns nothing of a response but its status and the dates of its certificate.
package sitechecknode
