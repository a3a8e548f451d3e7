package localengine

import (
	"context"
	"fmt"
	"strings"

	"github.com/moby/moby/api/types/system"

	"skep/api/skep"
	"skep/internal/sys/dockerversion"
)

// UsesNftables reports whether an engine has the nftables firewall backend.
func UsesNftables(info system.Info) bool {
	if info.FirewallBackend == nil {
		return false
	}
	name, _, _ := strings.Cut(info.FirewallBackend.Driver, "+") // as in "nftables+firewalld"
	return name == "nftables"
}

// backendOf counts an engine before 29.10 as one with iptables. Even if it has been let into a swarm with nftables,
// its load balancer uses IPVS.
func backendOf(info system.Info) skep.HostNetwork_FirewallBackend {
	if UsesNftables(info) && dockerversion.CheckNftables(info.ServerVersion) == nil {
		return skep.HostNetwork_NFTABLES
	}
	return skep.HostNetwork_IPTABLES
}

// Backend returns the backend of the load balancer in the engine's last answer to [Engine.Info], which a paired swarmd calls every few seconds.
func (e *Engine) Backend() skep.HostNetwork_FirewallBackend {
	return skep.HostNetwork_FirewallBackend(e.backend.Load())
}

// CheckFirewall returns an error if the engine uses the nftables backend, and is too old to have it in a swarm. Docker
// makes two exceptions that its API does not reveal, so swarmd checks this only before it first joins or creates a swarm.
func (e *Engine) CheckFirewall(ctx context.Context) error {
	info, err := e.Info(ctx)
	if err != nil || !UsesNftables(info) {
		return err
	}
	if err := dockerversion.CheckNftables(info.ServerVersion); err != nil {
		return fmt.Errorf("the Docker Engine at %s %w", e.socket, err)
	}
	return nil
}
