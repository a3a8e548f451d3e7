package allocator

import (
	"math"
	"net/netip"

	"skep/api"
	"skep/store"
)

// SubnetUse is the address usage of one subnet, counted as Docker counts it.
type SubnetUse struct {
	Prefix netip.Prefix
	// InUse includes the network, broadcast, gateway and reserved addresses.
	InUse uint64
	// Available is the number of free addresses in the dynamic range, at most math.MaxUint64.
	Available uint64
}

// SubnetUsage returns the usage of each subnet of n. It scans every task.
func SubnetUsage(s *store.Snapshot, n *api.Network) []SubnetUse {
	held := heldAddresses(s, n.GetId())
	var usage []SubnetUse
	for _, subnet := range subnetsOf(n) {
		usage = append(usage, subnet.use(held))
	}
	return usage
}

// heldAddresses returns the addresses that tasks, services and nodes have on a network.
func heldAddresses(s *store.Snapshot, network string) (held []netip.Addr) {
	add := func(o store.Object) {
		for a := range allocationsOf(o) {
			if a.network == network {
				held = append(held, a.addr)
			}
		}
	}
	for t := range s.Tasks.All() {
		add(t)
	}
	for v := range s.Services.All() {
		add(v)
	}
	for n := range s.Nodes.All() {
		add(n)
	}
	return held
}

func (s subnet) use(held []netip.Addr) SubnetUse {
	used := map[netip.Addr]bool{s.prefix.Addr(): true}
	if s.prefix.Addr().Is4() {
		used[last(s.prefix)] = true
	}
	for a := range s.excluded {
		used[a] = true
	}
	for _, a := range held {
		used[a] = true
	}
	var inSubnet, inRange uint64
	for a := range used {
		if s.prefix.Contains(a) {
			inSubnet++
		}
		if s.from.Contains(a) {
			inRange++
		}
	}
	available := uint64(math.MaxUint64)
	switch hostBits := s.from.Addr().BitLen() - s.from.Bits(); {
	case hostBits < 64:
		available = 1<<hostBits - inRange
	case hostBits == 64 && inRange > 0:
		available -= inRange - 1
	}
	return SubnetUse{Prefix: s.prefix, InUse: inSubnet, Available: available}
}
