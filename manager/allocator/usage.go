package allocator

import (
	"net/netip"
	"slices"
	"strings"

	"skep/api"
	"skep/model"
	"skep/store"
)

// Pool is the subnet usage of an address pool.
type Pool struct {
	Prefix        netip.Prefix
	SubnetBits    int
	Subnets, Used uint64
}

// Space is the address usage of a network. Size is its capacity. Tasks, Services and Nodes count the
// addresses held by each kind, and Waiting counts its tasks whose allocation is blocked.
type Space struct {
	Network                         *api.Network
	Size                            uint64
	Tasks, Services, Nodes, Waiting uint64
}

// Usage returns the usage of the address pools and, sorted by name, of the networks that have subnets.
func Usage(s *store.Snapshot) (pools []Pool, spaces []Space) {
	held := takenBy(s)
	cluster, _ := s.Clusters.Named(model.ClusterName)
	prefixes, size := model.AddressPools(cluster)
	for _, prefix := range prefixes {
		p := Pool{Prefix: prefix, SubnetBits: size, Subnets: 1 << (size - prefix.Bits())}
		for _, o := range held.subnets {
			switch {
			case !prefix.Overlaps(o.prefix):
			case o.prefix.Bits() <= prefix.Bits():
				p.Used = p.Subnets
			default: // a smaller subnet blocks a whole pool subnet
				p.Used += 1 << max(size-o.prefix.Bits(), 0)
			}
		}
		p.Used = min(p.Used, p.Subnets)
		pools = append(pools, p)
	}
	at := map[string]*Space{}
	for n := range s.Networks.All() {
		if !hasSubnets(n) {
			continue
		}
		space := &Space{Network: n}
		for _, subnet := range subnetsOf(n) {
			space.Size += subnet.size()
		}
		at[n.GetId()] = space
	}
	countUse(s, at)
	for _, space := range at {
		spaces = append(spaces, *space)
	}
	slices.SortFunc(spaces, func(a, b Space) int {
		return strings.Compare(a.Network.GetSpec().GetAnnotations().GetName(), b.Network.GetSpec().GetAnnotations().GetName())
	})
	return pools, spaces
}

func countUse(s *store.Snapshot, at map[string]*Space) {
	counted := map[allocationKey]bool{}
	count := func(o store.Object, of func(*Space) *uint64) {
		for t := range allocationsOf(o) {
			space, virtual := at[t.network], t.shared
			if t.shared = false; space == nil || counted[t] {
				continue
			}
			if counted[t] = true; virtual {
				space.Services++
			} else {
				*of(space)++
			}
		}
	}
	p := planner{s: s}
	for t := range s.Tasks.All() {
		count(t, func(s *Space) *uint64 { return &s.Tasks })
		if !needsAllocation(t) || t.GetStatus().GetErr() == "" {
			continue
		}
		svc, _ := s.Services.Get(t.GetServiceId())
		networks, _ := p.networks(svc, t.GetSpec())
		for _, n := range networks {
			if space := at[n.network.GetId()]; space != nil {
				space.Waiting++
			}
		}
	}
	for v := range s.Services.All() {
		count(v, func(s *Space) *uint64 { return &s.Services })
	}
	for n := range s.Nodes.All() {
		count(n, func(s *Space) *uint64 { return &s.Nodes })
	}
}
