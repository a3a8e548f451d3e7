// Package hostserver implements skep.v1.HostNetworks on the leader. It stores a machine's report when that changes,
// and sends each machine the rules that package firewall decides, and the tunnels that package encryption does.
//
// Which rules the machines have is known only in memory. A new leader learns it within one poll.
package hostserver
