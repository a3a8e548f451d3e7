package overlays

import (
	"slices"
	"testing"

	"github.com/moby/moby/api/types/network"
)

func TestBalancersAreThoseOfOneEngine(t *testing.T) {
	t.Parallel()
	namespaces := []string{
		"/old/ingress_sbox", "/old/1-ingressone", "/old/lb_shopshops", "/old/1-shopshopsh", "/old/0123456789ab",
		// Docker 29.10
		"/new/ingress_sbox", "/new/overlay/0-ingresstwo000", "/new/lb_blogblogb", "/new/overlay/0-blogblogblog0",
	}
	for _, c := range []struct {
		network network.Network
		want    []string
	}{
		{network.Network{ID: "ingressone000", Ingress: true}, []string{"/old/ingress_sbox"}},
		{network.Network{ID: "shopshopshop0"}, []string{"/old/lb_shopshops"}},
		{network.Network{ID: "ingresstwo000", Ingress: true}, []string{"/new/ingress_sbox"}},
		{network.Network{ID: "blogblogblog0"}, []string{"/new/lb_blogblogb"}},
		{network.Network{ID: "elsewhere0000"}, nil},
		{network.Network{ID: "elsewhere0000", Ingress: true}, nil},
	} {
		if got := balancersOf(network.Summary{Network: c.network}, namespaces); !slices.Equal(got, c.want) {
			t.Errorf("network %s has %q, want %q", c.network.ID, got, c.want)
		}
	}
}
