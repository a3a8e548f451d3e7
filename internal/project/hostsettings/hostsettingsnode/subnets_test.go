package hostsettingsnode

import (
	"net/netip"
	"testing"

	"github.com/moby/moby/api/types/system"
)

func TestFirstFreeSubnets(t *testing.T) {
	t.Parallel()
	own := []system.NetworkAddressPool{{Base: netip.MustParsePrefix("fd00::/48"), Size: 64}, {Base: netip.MustParsePrefix("10.200.0.0/16"), Size: 24}}
	for name, c := range map[string]struct {
		pools        []system.NetworkAddressPool
		taken, first string
		count        int
	}{
		"defaults":        {taken: "172.17.0.0/16", first: "172.18.0.0/16", count: 14},
		"first pool full": {taken: "172.16.0.0/12", first: "192.168.0.0/20", count: 16},
		"own pools":       {pools: own, taken: "10.200.0.7/32", first: "10.200.1.0/24", count: maxFreeSubnets},
	} {
		got := firstFreeSubnets(c.pools, []netip.Prefix{netip.MustParsePrefix(c.taken)})
		if len(got) != c.count || got[0] != c.first {
			t.Errorf("%s: got %v, want %d subnets from %s", name, got, c.count, c.first)
		}
	}
}
