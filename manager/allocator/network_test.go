package allocator_test

import (
	"fmt"
	"strings"
	"testing"

	"skep/api"
	"skep/internal/state"
	"skep/manager/allocator"
	"skep/model"
	"skep/store"
)

// vxlans is the overlay driver option that lists VXLAN IDs.
const vxlans = "com.docker.network.driver.overlay.vxlanid_list"

// swarm returns a store whose cluster has the given address pools.
func swarm(t *testing.T, size uint32, pools ...string) *store.Store {
	t.Helper()
	s := store.NewLocal(store.Config{Freeze: true})
	if _, err := s.Propose(func(tx *store.Tx) error {
		spec := &api.ClusterSpec{Annotations: &api.Annotations{Name: model.ClusterName}}
		return tx.Create(&api.Cluster{Id: "c", Spec: spec, DefaultAddressPool: pools, SubnetSize: size})
	}); err != nil {
		t.Fatal(err)
	}
	return s
}

func build(s *store.Store, name string, change func(*api.NetworkSpec)) (n *api.Network, err error) {
	spec := &api.NetworkSpec{Annotations: &api.Annotations{Name: name}}
	if change != nil {
		change(spec)
	}
	_, err = s.Propose(func(tx *store.Tx) error {
		var err error
		if n, err = allocator.NewNetwork(tx.Snapshot, "id of "+name, spec); err != nil {
			return err
		}
		return tx.Create(n)
	})
	return n, err
}

func TestNetworkAllocationsAreUnique(t *testing.T) {
	t.Parallel()
	s := swarm(t, 0)
	subnets, ids := map[string]bool{}, map[string]bool{}
	for i := range 300 { // more than are spread over the pool
		n, err := build(s, fmt.Sprint("n", i), nil)
		if err != nil {
			t.Fatal(err)
		}
		c, id := n.GetIpam().GetConfigs()[0], n.GetDriverState().GetOptions()[vxlans]
		start, whole := strings.CutSuffix(c.GetSubnet(), "0/24")
		if subnets[c.GetSubnet()] || ids[id] || id == "" || !whole || c.GetGateway() != start+"1" {
			t.Errorf("network %d has a duplicate or invalid subnet %v, gateway %s or ID %q",
				i, c.GetSubnet(), c.GetGateway(), id)
		}
		subnets[c.GetSubnet()], ids[id] = true, true
	}
}

func TestIngressNetworkGetsFirstAllocation(t *testing.T) {
	t.Parallel()
	n, err := build(swarm(t, 0), "ingress", func(spec *api.NetworkSpec) { spec.Ingress = true })
	if err != nil {
		t.Fatal(err)
	}
	if got := n.GetIpam().GetConfigs()[0].GetSubnet() + " " + n.GetDriverState().GetOptions()[vxlans]; got != "10.0.0.0/24 4096" {
		t.Errorf("got %s, want Docker's default 10.0.0.0/24 4096", got)
	}
}

// Engines encrypt whenever the option is present, even with the value false.
func TestEncryptionIsOptIn(t *testing.T) {
	t.Parallel()
	s := swarm(t, 0)
	for wish, want := range map[string]bool{"": true, "true": true, "false": false} {
		n, err := build(s, "n"+wish, func(spec *api.NetworkSpec) {
			spec.DriverConfig = &api.Driver{Options: map[string]string{"encrypted": wish}}
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, got := n.GetDriverState().GetOptions()["encrypted"]; got != want {
			t.Errorf("encrypted=%s: engines encrypt: %v, want %v", wish, got, want)
		}
	}
}

func TestNetworkValidation(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		why    string
		change func(*api.NetworkSpec)
		want   string // subnets with gateways, or a part of the error
		kind   model.Kind
	}{
		{"explicit subnet", withSubnets("172.20.0.0/16"), "172.20.0.0/16 172.20.0.1", 0},
		{"subnet with host bits", withSubnets("172.20.0.9/16"), "172.20.0.0/16 172.20.0.1", 0},
		{"IPv6 comes with IPv4", withSubnets("fd00::/64"), "10.5.0.0/30 10.5.0.1, fd00::/64 fd00::1", 0},
		{"overlapping subnet", withSubnets("10.5.0.6/32"), "overlaps 10.5.0.4/30 of network \"first\"", model.Invalid},
		{"duplicate subnet", withSubnets("172.20.0.0/16", "172.20.1.0/24"), "overlaps 172.20.0.0/16 of network \"next\"", model.Invalid},
		{"too small", withSubnets("172.20.0.0/31"), "no room", model.Invalid},
		{"nothing left for the gateway", func(spec *api.NetworkSpec) {
			reserved := map[string]string{"a": "172.20.0.1", "b": "172.20.0.2"}
			spec.Ipam = &api.IPAMOptions{Configs: []*api.IPAMConfig{{Subnet: "172.20.0.0/30", Reserved: reserved}}}
		}, "reserved leaves no address", model.Invalid},
		{"node-local network", func(spec *api.NetworkSpec) {
			spec.DriverConfig = &api.Driver{Name: "macvlan"}
			spec.ConfigFrom = &api.NetworkSpec_Network{Network: "lan"}
		}, "", 0},
		{"node-local with IPAM driver", func(spec *api.NetworkSpec) {
			spec.DriverConfig, spec.Ipam = &api.Driver{Name: "macvlan"}, &api.IPAMOptions{Driver: &api.Driver{Name: "infoblox"}}
		}, "network.ipam.driver", model.Invalid},
		{"config-from with other settings", func(spec *api.NetworkSpec) {
			spec.DriverConfig = &api.Driver{Name: "macvlan", Options: map[string]string{"parent": "eth0"}}
			spec.ConfigFrom = &api.NetworkSpec_Network{Network: "lan"}
		}, "engines reject", model.Invalid},
		{"node-local ingress", func(spec *api.NetworkSpec) {
			spec.Ingress, spec.DriverConfig = true, &api.Driver{Name: "bridge"}
		}, "ingress network cannot be node-local", model.Invalid},
		{"config-from on a multi-host network", func(spec *api.NetworkSpec) {
			spec.ConfigFrom = &api.NetworkSpec_Network{Network: "lan"}
		}, "network.config_from", model.Invalid},
		{"unknown driver", func(spec *api.NetworkSpec) {
			spec.DriverConfig = &api.Driver{Name: "weave"}
		}, "network.driver_config.name", model.Invalid},
		{"an IPAM driver", func(spec *api.NetworkSpec) {
			spec.Ipam = &api.IPAMOptions{Driver: &api.Driver{Name: "infoblox"}}
		}, "network.ipam.driver", model.Invalid},
	} {
		t.Run(test.why, func(t *testing.T) {
			t.Parallel()
			s := swarm(t, 30, "10.5.0.0/29") // room for two
			if _, err := build(s, "first", withSubnets("10.5.0.4/30")); err != nil {
				t.Fatal(err)
			}
			n, err := build(s, "next", test.change)
			var got []string
			for _, c := range n.GetIpam().GetConfigs() {
				got = append(got, c.GetSubnet()+" "+c.GetGateway())
			}
			if err != nil {
				got = []string{err.Error()}
			}
			if text := strings.Join(got, ", "); !strings.Contains(text, test.want) || model.KindOf(err) != test.kind && err != nil {
				t.Errorf("got %s, want %s", text, test.want)
			}
		})
	}
}

func TestExhaustedPoolFailsCreation(t *testing.T) {
	t.Parallel()
	s := swarm(t, 30, "10.5.0.0/29", "10.6.0.0/30")
	for i := range 3 {
		if _, err := build(s, fmt.Sprint("n", i), nil); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := build(s, "more", nil); model.KindOf(err) != model.Exhausted || !strings.Contains(err.Error(), "all 3 of size /30") {
		t.Errorf("got %v, want that all 3 subnets are in use", err)
	}
}

func TestRequestedVXLANIDs(t *testing.T) {
	t.Parallel()
	for requested, want := range map[string]string{
		"8,9":      "8,9",
		"8,9,10":   "8,9",
		"4096":     "4096,4097",
		"7":        "VXLAN ID 7 is already in use",
		"8,8":      "VXLAN ID 8 is already in use",
		"8,x":      `invalid VXLAN ID "x" in option ` + vxlans,
		"0":        `invalid VXLAN ID "0" in option ` + vxlans,
		"16777216": `invalid VXLAN ID "16777216" in option ` + vxlans,
	} {
		s := swarm(t, 0)
		if _, err := build(s, "first", func(spec *api.NetworkSpec) {
			spec.DriverConfig = &api.Driver{Options: map[string]string{vxlans: "7"}}
		}); err != nil {
			t.Fatal(err)
		}
		n, err := build(s, "second", func(spec *api.NetworkSpec) {
			spec.Ingress = true // allocates from the lowest free ID
			spec.DriverConfig = &api.Driver{Options: map[string]string{vxlans: requested}}
			spec.Ipam = &api.IPAMOptions{Configs: []*api.IPAMConfig{{Subnet: "172.20.0.0/24"}, {Subnet: "172.21.0.0/24"}}}
		})
		got := n.GetDriverState().GetOptions()[vxlans]
		if model.KindOf(err) == model.Invalid {
			got, _, _ = strings.Cut(err.Error(), ":")
		}
		if got != want {
			t.Errorf("%s: got %q (%v), want %q", requested, got, err, want)
		}
	}
}

func TestNodeLocalNetworkIgnoresSubnet(t *testing.T) {
	t.Parallel()
	s := swarm(t, 0)
	for _, driver := range []string{"bridge", "ipvlan", "macvlan"} {
		n, err := build(s, driver, func(spec *api.NetworkSpec) {
			spec.DriverConfig = &api.Driver{Name: driver}
			spec.Ipam = &api.IPAMOptions{Configs: []*api.IPAMConfig{{Subnet: "172.20.0.0/24"}}}
		})
		if err != nil || len(n.GetIpam().GetConfigs()) != 0 || len(n.GetSpec().GetIpam().GetConfigs()) != 1 {
			t.Errorf("%s: got %v, %v; want the subnet in the spec only", driver, n, err)
		}
	}
}

func TestDefaultMTU(t *testing.T) {
	t.Parallel()
	s := swarm(t, 0)
	if _, err := s.Propose(func(tx *store.Tx) error {
		c, _ := tx.Clusters.Get("c")
		c = model.Shallow(c)
		c.Spec = &api.ClusterSpec{
			Annotations: &api.Annotations{Name: model.ClusterName, Labels: map[string]string{state.DefaultMTULabel: "1420"}},
		}
		return tx.Update(c)
	}); err != nil {
		t.Fatal(err)
	}
	for want, driver := range map[string]*api.Driver{
		"1420": nil,
		"9000": {Options: map[string]string{state.MTUOption: "9000"}},
		"":     {Name: "bridge"},
	} {
		n, err := build(s, "n"+want, func(spec *api.NetworkSpec) { spec.DriverConfig = driver })
		if got := n.GetDriverState().GetOptions()[state.MTUOption]; err != nil || got != want {
			t.Errorf("driver %v: MTU %q, %v; want %q", driver, got, err, want)
		}
		if got := n.GetSpec().GetDriverConfig().GetOptions()[state.MTUOption]; got == "1420" {
			t.Error("the default is in the spec")
		}
	}
}
