// Package netchecknode is a node's side of the network checks. Package netcheck is the leader's.
//
// The engine owns the ports under test, so a node sends and receives through raw sockets. Those see
// what the firewall has admitted and nothing that it dropped. They exist only during a round, and a
// kernel filter passes them only that round's packets.
//
// A probe resembles the engine's own traffic, so that firewalls and NAT treat both alike: gossip goes
// from port 7946 to port 7946, and VXLAN from a random port. The routes choose the source address.
// The receiver discards a probe without an entry in the engine's log: no network has its VXLAN ID, no tunnel
// has its SPI, and the gossip packet is valid but empty. A node never answers a probe; it tells the leader
// what arrived, and from where.
package netchecknode
