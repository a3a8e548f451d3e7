package sitechecknode

import (
	"net/netip"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
)

func TestSiteIsNotAskedOnTheIngressNetwork(t *testing.T) {
	t.Parallel()
	own := netip.MustParseAddr("10.0.1.5")
	c := container.Summary{NetworkSettings: &container.NetworkSettingsSummary{Networks: map[string]*network.EndpointSettings{
		"ingress": {IPAddress: netip.MustParseAddr("10.0.0.5")}, "shop_default": {IPAddress: own},
	}}}
	if got := addressOf(c, nil, 80).Addr(); got != own {
		t.Errorf("got %s, want %s", got, own)
	}
}
