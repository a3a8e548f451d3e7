package netcheck

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/network/netfault"
)

const (
	// A fault is stored once every round has found it for this long. An engine that has just started can take a
	// minute to learn of the published ports.
	linkSettling, portSettling = 15 * time.Second, 90 * time.Second

	// These bound the links that are stored or suspected, all of which are probed in every round.
	maxLinksPerEnd, maxLinks = 2 * peersPerSide, 1000
	// maxClosedPorts bounds the ports that are stored or suspected, for all nodes together.
	maxClosedPorts = 5000
)

// suspects holds the faults that have not lasted yet. A new leader starts without any.
type suspects struct {
	links map[linkID]suspectLink
	ports map[nodePort]time.Time
}

type suspectLink struct {
	link  *skep.ProbedLink
	since time.Time
}

type nodePort struct{ nodeID, port string }

func (s *suspects) exist() bool { return len(s.links)+len(s.ports) > 0 }

// watched returns the links that the next round must probe.
func (s *suspects) watched(stored *skep.NetworkFindings) []linkID {
	return slices.AppendSeq(slices.Collect(maps.Keys(s.links)), maps.Keys(netfault.NewMatrix(stored.GetLinks())))
}

// settle returns the findings to store after a round that began at now. What the round could not check stays
// as it is stored, unless its node is no longer paired and so will never be checked again.
func (s *suspects) settle(
	stored *skep.NetworkFindings, members []*member, links []*skep.ProbedLink, now time.Time,
) *skep.NetworkFindings {
	paired := map[string]bool{}
	for _, m := range members {
		paired[m.NodeId] = m.machine.Paired()
	}
	known := netfault.NewMatrix(stored.GetLinks())
	maps.DeleteFunc(known, func(id linkID, _ *skep.ProbedLink) bool { return !paired[id[0]] || !paired[id[1]] })
	s.settleLinks(known, links, now)
	return &skep.NetworkFindings{Links: sortedLinks(known), Nodes: s.settleNodes(stored.GetNodes(), members, now)}
}

func (s *suspects) settleLinks(known netfault.Matrix, links []*skep.ProbedLink, now time.Time) {
	before := s.links
	s.links = map[linkID]suspectLink{}
	var unknown []*skep.ProbedLink
	for _, l := range links {
		id := linkID{l.GetFromNodeId(), l.GetToNodeId()}
		suspect, suspected := before[id]
		switch {
		case netfault.Clean(l):
			delete(known, id)
		case sameFaults(l, known[id]):
		case !suspected && known[id] == nil:
			unknown = append(unknown, l)
		case !sameFaults(l, suspect.link):
			s.links[id] = suspectLink{l, now}
		case now.Sub(suspect.since) < linkSettling:
			s.links[id] = suspect
		default:
			known[id] = l
		}
	}
	total, senders, receivers := 0, map[string]int{}, map[string]int{}
	count := func(id linkID) { total++; senders[id[0]]++; receivers[id[1]]++ }
	for id := range known {
		count(id)
	}
	for id := range s.links {
		if known[id] == nil {
			count(id)
		}
	}
	for _, l := range unknown {
		id := linkID{l.GetFromNodeId(), l.GetToNodeId()}
		if total < maxLinks && max(senders[id[0]], receivers[id[1]]) < maxLinksPerEnd {
			s.links[id] = suspectLink{l, now}
			count(id)
		}
	}
}

// sameFaults does not compare wrong source addresses, which vary from round to round behind a pool of addresses or
// with several routes. earlier may be nil.
func sameFaults(l, earlier *skep.ProbedLink) bool {
	if l.GetWrongSource() != "" && earlier.GetWrongSource() != "" {
		l = proto.CloneOf(l)
		l.WrongSource = earlier.GetWrongSource()
	}
	return proto.Equal(l, earlier)
}

func (s *suspects) settleNodes(stored []*skep.ProbedNode, members []*member, now time.Time) []*skep.ProbedNode {
	known := map[string]*skep.ProbedNode{}
	for _, n := range stored {
		known[n.GetNodeId()] = n
	}
	before := s.ports
	s.ports = map[nodePort]time.Time{}
	var nodes []*skep.ProbedNode
	room := maxClosedPorts
	for _, m := range members {
		node := &skep.ProbedNode{NodeId: m.NodeId}
		if m.failed() {
			if known[m.NodeId] != nil && m.machine.Paired() {
				nodes = append(nodes, known[m.NodeId])
			}
			continue
		}
		ports := m.ClosedPorts[:min(len(m.ClosedPorts), room)]
		room -= len(ports)
		for _, port := range ports {
			key := nodePort{m.NodeId, port}
			since, suspected := before[key]
			switch {
			case slices.Contains(known[m.NodeId].GetClosedPorts(), port), suspected && now.Sub(since) >= portSettling:
				node.ClosedPorts = append(node.ClosedPorts, port)
			case suspected:
				s.ports[key] = since
			default:
				s.ports[key] = now
			}
		}
		if netfault.Public(m.DataPathAddr) {
			node.DataPathAddr = m.DataPathAddr
		}
		if node.DataPathAddr != "" || len(node.ClosedPorts) > 0 {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

func sortedLinks(m netfault.Matrix) []*skep.ProbedLink {
	var links []*skep.ProbedLink
	for _, id := range slices.SortedFunc(maps.Keys(m), func(a, b linkID) int { return slices.Compare(a[:], b[:]) }) {
		links = append(links, m[id])
	}
	return links
}
