package netcheck

import (
	"net/netip"
	"slices"

	"skep/api/skep"
)

// peersPerSide is the number of peers that a node has on each side of the ring in one round.
const peersPerSide = 4

// test is one thing to try on a link.
type test struct {
	channel skep.Channel
	// size is 0 for a small packet or a connection.
	size uint32
	// whole forbids fragmentation, which the engine allows.
	whole bool
}

// link is one direction between two members.
type link struct {
	from, to *member
	// sent holds the probe ID of each test. A repeated test keeps its ID.
	sent map[test]uint32
	// tunnelMTU is 0 unless the probes go through the WireGuard tunnel.
	tunnelMTU uint32
	// isTrial is set if that tunnel carries no traffic yet.
	isTrial bool
}

// linkID is the node IDs of a link's sender and receiver.
type linkID = [2]string

// chooseLinks returns the links of a round: all of them among a few members, and otherwise a sample that moves
// on with turn, together with the watched ones. Both directions are always probed together, because a stateful
// firewall admits gossip from a node only after its own host has sent some there, as the engines do.
func chooseLinks(members []*member, turn int, watched []linkID) []*link {
	index := map[string]int{}
	for i, m := range members {
		index[m.NodeId] = i
	}
	var pairs [][2]int
	add := func(a, b int) { pairs = append(pairs, [2]int{a, b}, [2]int{b, a}) }
	distances := len(members) / 2
	for d := range min(distances, peersPerSide) {
		for i := range members {
			add(i, (i+1+(turn*peersPerSide+d)%distances)%len(members))
		}
	}
	for _, id := range watched {
		from, hasFrom := index[id[0]]
		if to, hasTo := index[id[1]]; hasFrom && hasTo {
			add(from, to)
		}
	}
	slices.SortFunc(pairs, func(a, b [2]int) int { return slices.Compare(a[:], b[:]) })
	var links []*link
	for _, p := range slices.Compact(pairs) {
		links = append(links, &link{from: members[p[0]], to: members[p[1]], sent: map[test]uint32{}})
	}
	return links
}

func (l *link) checked() bool { return !l.from.failed() && !l.to.failed() }

// passed reports whether the node that can tell has seen a test's probe.
func (l *link) passed(t test) bool {
	witness := l.to
	if t.channel == skep.Channel_CHANNEL_GOSSIP_TCP {
		witness = l.from
	}
	id, sent := l.sent[t]
	return sent && slices.Contains(witness.seen.GetArrived(), id)
}

// pending returns the tests to send next: the basic ones that have not passed, and all sizes once the
// largest has been lost.
func (l *link) pending(n needs) []test {
	n = l.narrowed(n)
	largest := test{channel: n.carrier, size: n.largest(), whole: true}
	tests := []test{largest}
	for _, c := range n.channels {
		if c != n.carrier {
			tests = append(tests, test{channel: c})
		}
	}
	if _, tried := l.sent[largest]; tried && !l.passed(largest) {
		tests = append(tests, test{channel: n.carrier, size: n.largest()})
		for _, size := range n.sizes[:len(n.sizes)-1] {
			tests = append(tests, test{channel: n.carrier, size: size, whole: true})
		}
	}
	return slices.DeleteFunc(tests, l.passed)
}

// wrongSource returns an address other than the sender's from which its overlay packets arrived, or "". An engine
// ties each remote container to the data path address of its node, and the kernel discards the container's packets
// from any other. Gossip works from any address.
func (l *link) wrongSource() string {
	own, _ := netip.ParseAddr(l.from.DataPathAddr) // greet has validated it
	var others []netip.Addr
	for t, id := range l.sent {
		isOverlay := t.channel == skep.Channel_CHANNEL_DATA || t.channel == skep.Channel_CHANNEL_ESP
		if source, err := netip.ParseAddr(l.to.seen.GetSources()[id]); err == nil && isOverlay && source != own {
			others = append(others, source.WithZone(""))
		}
	}
	if len(others) == 0 {
		return ""
	}
	return slices.MinFunc(others, netip.Addr.Compare).String()
}

// result interprets the tests of a checked link.
func (l *link) result(n needs) *skep.ProbedLink {
	n = l.narrowed(n)
	r := &skep.ProbedLink{FromNodeId: l.from.NodeId, ToNodeId: l.to.NodeId, WrongSource: l.wrongSource(), Encrypted: l.tunnelMTU > 0}
	for _, size := range n.sizes {
		if l.passed(test{channel: n.carrier, size: size, whole: true}) {
			r.Mtu = size
		}
	}
	fragments := l.passed(test{channel: n.carrier, size: n.largest()})
	for _, c := range n.channels {
		open := l.passed(test{channel: c})
		if c == n.carrier { // it has only the tests with a size
			open = r.Mtu > 0 || fragments
		}
		if !open {
			r.Blocked = append(r.Blocked, c)
		}
	}
	switch {
	case r.Mtu == 0 || r.Mtu == n.largest():
	case fragments:
		r.Oversized = skep.ProbedLink_FRAGMENTED
	default:
		r.Oversized = skep.ProbedLink_DROPPED
	}
	return r
}
