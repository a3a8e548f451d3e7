// Package localengine is swarmd's side of a pair: it acts on the Docker Engine of the same machine.
//
//   - [Engine] is the client for that engine.
//   - [Link] keeps the engine joined to the swarm and paired with this swarmd, and reports its problems to the leader.
//   - [Disk] reports the engine's disks, volumes and containers, and remembers what Compose and earlier tasks have run.
//     It also prunes and tags images, and creates missing folders.
//   - [Guard] stops and locks the containers of the tasks that have ended.
//   - [Overlays] keeps idle connections open, and starts the standalone containers that the engine could not attach.
//   - [Repair] gives the other containers their names and networks back after the engine has left its swarm.
//   - [Sites] does the node's part of the site checks.
//   - [Rules] reads the engine's iptables rules.
//
// A problem with the engine never stops a Link, because a manager must stay available
// to its raft group. An engine that belongs to another swarm is never modified.
package localengine
