package overlays

import (
	"slices"
	"testing"

	"github.com/moby/moby/api/types/network"

	"skep/internal/sys/mounttable"
)

func TestBalancerNamespacesAreThoseOfOneEngine(t *testing.T) {
	t.Parallel()
	mounts := mounttable.Table{{Kind: "tmpfs", Point: "/a/lb_folder"}}
	for _, path := range []string{"/a/ingress_sbox", "/a/1-ingressone", "/a/lb_shopshops", "/a/0123456789ab", "/b/ingress_sbox", "/b/1-ingresstwo"} {
		mounts = append(mounts, mounttable.Entry{Kind: "nsfs", Point: path})
	}
	for id, want := range map[string][]string{
		"ingressone000": {"/a/ingress_sbox", "/a/lb_shopshops"},
		"shopshopshop0": {"/a/ingress_sbox", "/a/lb_shopshops"},
		"ingresstwo000": {"/b/ingress_sbox"},
		"elsewhere0000": nil,
	} {
		if got := balancerNamespaces(mounts, []network.Summary{{ID: id}}); !slices.Equal(got, want) {
			t.Errorf("the engine with the network %s has %q, want %q", id, got, want)
		}
	}
}
