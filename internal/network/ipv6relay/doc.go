// Package ipv6relay lets the tasks of an engine see the addresses of their IPv6 visitors.
//
// A visitor is a client from outside the machine. A task has no IPv6 address, so the engine forwards an IPv6 visitor
// through docker-proxy, and the task sees the private address of its gateway as the source.
//
// The relay takes the TCP connection first, with the nftables table "ip6 swarmd_relay", and connects inside the task's network
// namespace from the visitor's address. That needs no forwarding, and gives the task no route to the outside.
//
// # Guarantees
//
//   - The relay is a process of its own, which follows the engine by itself. A [Supervisor] in swarmd only keeps it running.
//   - While the relay is dead, the table refuses the visitors of its ports at once, so that they can try IPv4.
//   - A TCP port is relayed only if the task's program listens on [::]. Until the program listens at all, the port refuses IPv6.
//   - A port that cannot be relayed refuses IPv6 if the Compose files name no mode for the port, as is usual (see
//     [state.DefaultPorts]). Any other such port is left to the engine.
//   - The table sees a packet after the engine's NAT rules, so it leaves a port alone that the engine forwards over IPv6.
//     It also leaves the machine itself and its containers alone.
//   - A program that listens only on its container's loopback gets no visitor.
//
// # The relay's file
//
// The relay holds a lock on a file, which says what it was started for, and what currently fails. If another file takes
// its place, as after an upgrade, the relay finishes its connections and exits. If it is deleted, the relay removes the table and exits.
package ipv6relay
