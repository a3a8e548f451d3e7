// Package netcheck is the leader's side of the checks of the network between paired nodes. Package netchecknode
// is a node's side, and package netfault interprets the results.
//
// The leader runs a round every minute, after a node has joined or returned, and on demand. It opens one
// stream to each node. Once all of them listen, it has them send probes and asks what arrived. Whatever is
// missing is sent again, with a range of sizes if a large packet was lost. A link counts only if both of its
// nodes answered every step, so a node that is slow, restarts or is too old is not checked rather than broken.
//
// A node has at most eight peers in a round, besides those with a known fault. A larger swarm rotates
// through its pairs, so the cost of a round is linear in the number of nodes.
//
// A link is probed through its WireGuard tunnel if the engine's traffic takes that. A tunnel that waits for its probes
// gets a trial besides, whose result is stored at once for package encryption.
//
// A fault is stored once it has lasted, and removed by the first round that finds it repaired. Only those
// changes are written to raft. They let a new leader report the same problems as the old one.
package netcheck
