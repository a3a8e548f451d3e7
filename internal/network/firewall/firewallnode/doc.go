// Package firewallnode is the node's half of package firewall, which lists the guarantees.
//
// An [Enforcer] reports the machine's addresses and routes to the leader, and keeps the nftables table "inet swarmd" as the
// leader says. The reports and plans of package encryptionnode travel with those of the firewall.
//
// A [RuleReader] reads the engine's own rules and changes none, so that the report says what keeps traffic from published ports.
//
// Only a [Table] changes anything, and only that one table. An Enforcer has none unless swarmd is given a file for it,
// so no test and no swarmd that is started by hand changes the machine's rules by default.
package firewallnode
