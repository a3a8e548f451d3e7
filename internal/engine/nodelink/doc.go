// Package nodelink defines the sessions that reach into a running task, and is their client.
//
//	swarmctl ──Exec──► any manager ──Invite──► leader ──Listen──► node
//	                        ▲                                      │
//	                        └────────────────Attach────────────────┘
//
// Package nodelinkserver is the manager's side and package nodelinknode the node's. A node opens both of its
// streams. Listen shares the agent's connection and carries only invitations. Attach has a connection
// that carries no heartbeats, and does not depend on the leader once it is open.
//
// Every hop applies backpressure, so a session holds a bounded amount of data. A session succeeds
// only with an explicit exit status: neither side takes a lost stream for the end of the data.
//
// To send nodes another kind of request, add it to ManagerMessage and its reply to NodeMessage,
// handle it in package nodelinknode, and call nodelinkserver.Links.Ask.
package nodelink
