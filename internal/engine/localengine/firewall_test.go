package localengine

import (
	"testing"

	"github.com/moby/moby/api/types/system"

	"skep/api/skep"
)

func TestOnlyACurrentEngineBalancesWithNftables(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]skep.HostNetwork_FirewallBackend{
		"29.7.2": skep.HostNetwork_IPTABLES, "29.10.2": skep.HostNetwork_NFTABLES, "dev": skep.HostNetwork_NFTABLES,
	} {
		info := system.Info{ServerVersion: version, FirewallBackend: &system.FirewallInfo{Driver: "nftables+firewalld"}}
		if got := backendOf(info); got != want {
			t.Errorf("Docker %s: got %v, want %v", version, got, want)
		}
	}
}
