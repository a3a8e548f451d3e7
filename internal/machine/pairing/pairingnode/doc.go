// Package pairingnode keeps the machine's Docker Engine joined to the swarm and paired with this swarmd.
//
//   - [Link] joins the engine, joins it again when its address changes or it cannot finish a leave or a join, and reports
//     its problems to the leader.
//   - [Repair] gives the other containers their names and networks back after the engine has left its swarm.
//
// A problem with the engine never stops a Link, because a manager must stay available
// to its raft group. An engine that belongs to another swarm is never modified.
package pairingnode
