package allocator_test

import (
	"slices"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/manager/allocator"
	"skep/store"
	"skep/store/collection"
)

func TestNewNetworksAvoidTheRoutesOfNodes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		pools, routes []string
		want          string
	}{
		"the provider's network":     {nil, []string{"10.0.0.0/24"}, "10.0.1.0/24"},
		"a wider and a host route":   {nil, []string{"10.0.0.0/16", "10.1.0.7/32"}, "10.1.1.0/24"},
		"a route over the pool":      {nil, []string{"10.0.0.0/8", "10.0.0.0/24"}, "10.0.1.0/24"},
		"a route over one pool":      {[]string{"10.5.0.0/16", "192.168.0.0/16"}, []string{"10.0.0.0/8"}, "192.168.0.0/24"},
		"routes that leave no space": {[]string{"10.5.0.0/23"}, []string{"10.5.0.0/24", "10.5.1.0/24"}, "10.5.0.0/24"},
	} {
		s := swarm(t, 0, c.pools...)
		if _, err := s.Propose(func(tx *store.Tx) error {
			if err := tx.Create(&api.Node{Id: "n"}); err != nil {
				return err
			}
			return collection.HostNetworks().Put(tx, &skep.HostNetwork{NodeId: "n", Routes: c.routes})
		}); err != nil {
			t.Fatal(err)
		}
		n, err := build(s, "ingress", func(spec *api.NetworkSpec) { spec.Ingress = true })
		if err != nil || n.GetIpam().GetConfigs()[0].GetSubnet() != c.want {
			t.Errorf("%s: got %v and %v, want %s", name, n.GetIpam().GetConfigs(), err, c.want)
		}
	}
}

func TestNewSwarmLeavesADefaultPoolThatIsRouted(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		chosen, routes, want []string
		size                 uint32
	}{
		{routes: []string{"10.0.0.0/16"}},
		{routes: []string{"10.0.0.0/8"}, want: []string{"172.16.0.0/16"}},
		{routes: []string{"10.0.0.0/8"}, size: 12},
		{routes: []string{"10.0.0.0/8", "172.16.0.0/12"}},
		{routes: []string{"10.0.0.0/8"}, chosen: []string{"10.9.0.0/16"}, want: []string{"10.9.0.0/16"}},
	} {
		if got := allocator.PoolsFor(c.chosen, c.size, c.routes); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
