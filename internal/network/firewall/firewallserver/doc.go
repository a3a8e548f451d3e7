// Package firewallserver implements skep.v1.HostNetworks on the leader. It stores a machine's report when that changes,
// and sends each machine the rules that package firewall decides, and the tunnels that package encryption does.
//
// It also stores the list of addresses that each machine has confirmed, which stays in force without its swarmd.
// Whether a machine has all of the current rules is known only in memory. A new leader learns that within one poll.
package firewallserver
