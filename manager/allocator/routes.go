package allocator

import (
	"net/netip"
	"slices"

	"skep/internal/network/firewall"
	"skep/model"
	"skep/store"
)

// SparePool is for machines that route all of the default pool. Docker takes the subnets of its bridges from 172.17 up.
func SparePool() netip.Prefix { return netip.MustParsePrefix("172.16.0.0/16") }

// PoolsFor returns the address pools of a new swarm whose first machine has routes. Nil selects the default.
func PoolsFor(chosen []string, subnetSize uint32, routes []string) []string {
	covered := func(pool netip.Prefix) bool {
		return slices.ContainsFunc(routes, func(text string) bool {
			route, _ := netip.ParsePrefix(text) // an invalid one covers nothing
			return covers(route, pool)
		})
	}
	spare := []string{SparePool().String()}
	spareIsUsable := !covered(SparePool()) && model.CheckAddressPools(spare, subnetSize) == nil
	if len(chosen) == 0 && covered(netip.MustParsePrefix(model.DefaultAddressPool)) && spareIsUsable {
		return spare
	}
	return chosen
}

func covers(route, pool netip.Prefix) bool {
	return route.Overlaps(pool) && route.Bits() <= pool.Bits()
}

func routesOf(s *store.Snapshot) []netip.Prefix {
	var routes []netip.Prefix
	for _, host := range firewall.Hosts(s) {
		routes = append(routes, host.Routes()...)
	}
	return routes
}

// avoidingRoutes is fromPools for a subnet outside the routes. If there is none, it gives up first the routes that
// cover a whole pool, and then all, because a network that overlaps one works for everything else.
func (b *builder) avoidingRoutes(routes, pools []netip.Prefix, size int) (netip.Prefix, error) {
	narrow := slices.DeleteFunc(slices.Clone(routes), func(route netip.Prefix) bool {
		return slices.ContainsFunc(pools, func(pool netip.Prefix) bool { return covers(route, pool) })
	})
	for _, avoided := range [][]netip.Prefix{routes, narrow} {
		careful := *b
		careful.taken.subnets = slices.Clone(b.taken.subnets)
		for _, route := range avoided {
			careful.taken.subnets = append(careful.taken.subnets, owned{prefix: route})
		}
		if subnet, err := careful.fromPools(pools, size); err == nil {
			return subnet, nil
		}
	}
	return b.fromPools(pools, size)
}
