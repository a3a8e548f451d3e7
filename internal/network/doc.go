// Package network has no code. Its subpackages protect, check and repair the traffic between machines and to published ports.
// Addresses come from manager/allocator, a project's choice of networks from project/compose, and HTTP routes from sites/routing.
//
//   - firewall closes the overlay ports to strangers, and encryption keeps WireGuard tunnels between the machines.
//   - netcheck probes the links between nodes, and netfault interprets the results.
//   - loopback serves the ports that are published on a loopback address.
//   - ingress keeps a published port open while its target changes.
//   - ipv6relay lets tasks see the addresses of their IPv6 visitors.
//   - overlays looks after an engine's overlay networks, and ipvs says what follows if a kernel lacks IPVS.
//   - nftables loads swarmd's tables, and gossipwire has the format of the engines' gossip.
package network
