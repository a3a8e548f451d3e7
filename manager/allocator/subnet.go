package allocator

import (
	"encoding/binary"
	"math/bits"
	"net/netip"

	"github.com/cespare/xxhash/v2"

	"skep/api"
)

// subnet is a parsed IPAM config.
type subnet struct {
	prefix netip.Prefix
	from   netip.Prefix // range for dynamic addresses
	// excluded holds the gateway and the reserved addresses.
	excluded map[netip.Addr]bool
}

// subnetsOf returns the subnets of a network, skipping malformed ones.
func subnetsOf(n *api.Network) []subnet {
	var subnets []subnet
	for _, c := range n.GetIpam().GetConfigs() {
		prefix, err := netip.ParsePrefix(c.GetSubnet())
		if err != nil {
			continue
		}
		s := subnet{prefix: prefix.Masked(), from: prefix.Masked(), excluded: map[netip.Addr]bool{}}
		if r, err := netip.ParsePrefix(c.GetRange()); err == nil {
			s.from = r.Masked()
		}
		if a, ok := addrOf(c.GetGateway()); ok {
			s.excluded[a] = true
		}
		for _, text := range c.GetReserved() {
			if a, ok := addrOf(text); ok {
				s.excluded[a] = true
			}
		}
		subnets = append(subnets, s)
	}
	return subnets
}

// assignable reports whether a is in the subnet and not an excluded, network or broadcast address.
func (s subnet) assignable(a netip.Addr) bool {
	return s.prefix.Contains(a) && !s.excluded[a] && a != s.prefix.Addr() && (a.Is6() || a != last(s.prefix))
}

// choose returns a free address, searching from a hash of the owner's ID.
func (s subnet) choose(id string, taken func(netip.Addr) bool) (netip.Addr, bool) {
	size := count(s.from)
	start := xxhash.Sum64String(id) % size
	for i := range size {
		if a := plus(s.from.Addr(), (start+i)%size); s.assignable(a) && !taken(a) {
			return a, true
		}
	}
	return netip.Addr{}, false
}

// size returns the number of dynamic addresses.
func (s subnet) size() uint64 {
	n := count(s.from)
	if s.from == s.prefix && s.prefix.Addr().Is4() {
		n -= 2
	}
	for a := range s.excluded {
		if s.from.Contains(a) {
			n--
		}
	}
	return n
}

// maxAddresses limits the search in very large subnets.
const maxAddresses = 1 << 24

// count returns the number of addresses in p, capped at maxAddresses.
func count(p netip.Prefix) uint64 {
	return 1 << min(p.Addr().BitLen()-p.Bits(), bits.Len(maxAddresses)-1)
}

// plus returns a + n. The sum must not overflow.
func plus(a netip.Addr, n uint64) netip.Addr {
	if a.Is4() {
		b := a.As4()
		binary.BigEndian.PutUint32(b[:], binary.BigEndian.Uint32(b[:])+uint32(n)) //nolint:gosec // n is below the size of the subnet
		return netip.AddrFrom4(b)
	}
	b := a.As16()
	low, carry := bits.Add64(binary.BigEndian.Uint64(b[8:]), n, 0)
	binary.BigEndian.PutUint64(b[8:], low)
	binary.BigEndian.PutUint64(b[:8], binary.BigEndian.Uint64(b[:8])+carry)
	return netip.AddrFrom16(b)
}

func last(p netip.Prefix) netip.Addr {
	return plus(p.Masked().Addr(), 1<<(p.Addr().BitLen()-p.Bits())-1)
}
