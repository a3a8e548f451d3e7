package localengine

import (
	"context"
	"fmt"
	"strings"
)

// CheckFirewall returns an error if the engine uses the nftables backend, with which Docker refuses
// swarm mode. Docker makes two exceptions that its API does not reveal, so swarmd checks this only
// before it first joins or creates a swarm.
func (e *Engine) CheckFirewall(ctx context.Context) error {
	info, err := e.Info(ctx)
	if err != nil || info.FirewallBackend == nil {
		return err
	}
	// The name can have a suffix, as in "nftables+firewalld".
	if backend, _, _ := strings.Cut(info.FirewallBackend.Driver, "+"); backend == "nftables" {
		return fmt.Errorf("the Docker Engine at %s uses the nftables firewall backend, which Docker does not "+
			`support in a swarm: set "firewall-backend" to "iptables" in daemon.json and restart dockerd`, e.socket)
	}
	return nil
}
