package allocator_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"skep/api"
	"skep/model"
)

func withSubnets(subnets ...string) func(*api.NetworkSpec) {
	return func(spec *api.NetworkSpec) {
		spec.Ipam = &api.IPAMOptions{}
		for _, s := range subnets {
			spec.Ipam.Configs = append(spec.Ipam.Configs, &api.IPAMConfig{Subnet: s})
		}
	}
}

func TestUnspecifiedSubnetsComeFromThePool(t *testing.T) {
	t.Parallel()
	s, pool := swarm(t, 0), netip.MustParsePrefix(model.DefaultAddressPool)
	var all []netip.Prefix
	for i := range 90 {
		size := []int{20, 28, 24}[i%3]
		asked := fmt.Sprint("0.0.0.0/", size)
		n, err := build(s, fmt.Sprint("n", i), withSubnets(asked))
		if err != nil {
			t.Fatal(err)
		}
		c := n.GetIpam().GetConfigs()[0]
		got := netip.MustParsePrefix(c.GetSubnet())
		if got.Bits() != size || got != got.Masked() || !pool.Contains(got.Addr()) {
			t.Errorf("%s gave %v", asked, got)
		}
		if c.GetGateway() != got.Addr().Next().String() {
			t.Errorf("%v has the gateway %s", got, c.GetGateway())
		}
		// A stack deploy compares the file with the spec.
		if stored := n.GetSpec().GetIpam().GetConfigs()[0].GetSubnet(); stored != asked {
			t.Errorf("the spec's subnet changed from %s to %s", asked, stored)
		}
		for _, other := range all {
			if other.Overlaps(got) {
				t.Errorf("%v overlaps %v", got, other)
			}
		}
		all = append(all, got)
	}
}

func TestUnspecifiedSubnetCases(t *testing.T) {
	t.Parallel()
	withGateway := func(spec *api.NetworkSpec) {
		withSubnets("0.0.0.0/20")(spec)
		spec.Ipam.Configs[0].Gateway = "0.0.0.1"
	}
	for _, test := range []struct {
		why    string
		change func(*api.NetworkSpec)
		want   string // the subnets, or a part of the error
		kind   model.Kind
	}{
		{"a small pool is skipped", withSubnets("0.0.0.0/19"), "10.6.0.0/19", 0},
		{"no size means the default", withSubnets("0.0.0.0/0"), "10.5.0.0/24", 0},
		{"a later subnet is kept free", withSubnets("0.0.0.0/20", "10.6.0.0/20"), "10.6.16.0/20 10.6.0.0/20", 0},
		{"two requests", withSubnets("0.0.0.0/24", "0.0.0.0/19"), "10.5.0.0/24 10.6.0.0/19", 0},
		{"beside IPv6", withSubnets("fd00::/64", "0.0.0.0/19"), "fd00::/64 10.6.0.0/19", 0},
		{"the last free block", withSubnets("0.0.0.0/25", "10.5.0.128/25"), "10.5.0.0/25 10.5.0.128/25", 0},
		{"pools within a subnet", withSubnets("10.0.0.0/8", "0.0.0.0/30"), "no subnet is left", model.Exhausted},
		{"none left", withSubnets("0.0.0.0/19", "0.0.0.0/19"), "no subnet is left", model.Exhausted},
		{"larger than the pools", withSubnets("0.0.0.0/18"), "larger than each", model.Invalid},
		{"too small", withSubnets("0.0.0.0/31"), "no room", model.Invalid},
		{"IPv6", withSubnets("::/64"), "only IPv4", model.Invalid},
		{"host bits", withSubnets("0.0.13.0/20"), "includes 0.0.0.0", model.Invalid},
		{"with a gateway", withGateway, "cannot have a gateway", model.Invalid},
	} {
		n, err := build(swarm(t, 24, "10.5.0.0/24", "10.6.0.0/19"), "n", test.change)
		if test.kind != 0 {
			if err == nil || model.KindOf(err) != test.kind || !strings.Contains(err.Error(), test.want) {
				t.Errorf("%s: got the error %v, want %q", test.why, err, test.want)
			}
			continue
		}
		var got []string
		for _, c := range n.GetIpam().GetConfigs() {
			got = append(got, c.GetSubnet())
		}
		if err != nil || strings.Join(got, " ") != test.want {
			t.Errorf("%s: got %v, %v, want %s", test.why, got, err, test.want)
		}
	}
}
