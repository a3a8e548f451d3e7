// Package firewall decides who may reach the gossip and data path ports of the nodes. Package firewallserver sends that
// decision from the leader, and package firewallnode enforces it on a node.
//
// These rules keep the firewall from cutting off a member:
//
//   - A swarmd reports its engine's addresses, and joins the engine only once the running nodes admit them.
//   - A worker that no report covers, such as an engine without swarmd, is admitted with the address from which it
//     reaches the managers. Health says so, because its overlay traffic may come from another one.
//   - While the swarm has a manager of Docker, or a gossip seed that no report covers, no node filters. The same
//     holds for such a worker from before the upgrade from release 0.12.0, which must not cut a working overlay.
//   - A node keeps its rules while its swarmd is stopped. The leader stores the list that each has confirmed, so a new
//     machine waits for a running engine that would drop its packets, and health names every outdated list.
//   - A node removes its table if the managers do not know the firewall, or if it cannot load new rules.
package firewall
