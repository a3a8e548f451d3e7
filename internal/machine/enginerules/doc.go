// Package enginerules reads the engine's firewall rules, so that package hostnet can report what keeps traffic from
// published ports. It changes no rule.
package enginerules
