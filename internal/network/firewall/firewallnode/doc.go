// Package firewallnode reads the engine's firewall rules, so that package firewallnode can report what keeps traffic from
// published ports. It changes no rule.
//
// It also looks after the network of a swarmd's machine. An [Enforcer] reports its addresses and routes to the
// leader, and keeps the nftables table "inet swarmd" as the leader says. Package firewall lists the guarantees.
// It also passes the reports and plans of package encryptionnode on.
//
// Only a [Table] changes anything, and only that one table. An Enforcer has none unless swarmd is given a file for it,
// so no test and no swarmd that is started by hand changes the machine's rules by default.
package firewallnode
