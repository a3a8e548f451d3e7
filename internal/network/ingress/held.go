package ingress

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// Held is a view of the entries that a new task has to list. The zero value is empty.
type Held struct {
	counts map[Port]map[state.PortEntry]int
}

// holds reports whether new tasks have to list the entries of t. Those of an exited task may still be on
// their way through the engines' gossip. They count only if it was extended: otherwise the history of an
// earlier release would give a restarted replica another list than its peers, and so all their traffic.
func holds(t *api.Task) bool {
	if len(t.GetEndpoint().GetPorts()) == 0 {
		return false
	}
	if model.Terminal(t.GetStatus().GetState()) {
		return Started(t) && Extended(t)
	}
	return live(t) || Started(t)
}

// Build implements store.View.
func (h *Held) Build(s *store.Snapshot) {
	*h = Held{counts: map[Port]map[state.PortEntry]int{}}
	for t := range s.Tasks.All() {
		if holds(t) {
			h.add(known(t), 1)
		}
	}
}

// Apply implements store.View.
func (h *Held) Apply(c store.Change) {
	prev, _ := c.Old.(*api.Task)
	cur, _ := c.New.(*api.Task)
	before, after := holds(prev), holds(cur)
	if before == after && prev.GetEndpoint() == cur.GetEndpoint() && prev.GetAnnotations() == cur.GetAnnotations() {
		return
	}
	if before {
		h.add(known(prev), -1)
	}
	if after {
		h.add(known(cur), 1)
	}
}

func (h *Held) add(entries []state.PortEntry, sign int) {
	if h.counts == nil {
		h.counts = map[Port]map[state.PortEntry]int{}
	}
	for _, e := range entries {
		port := PortOf(e)
		if h.counts[port] == nil {
			h.counts[port] = map[state.PortEntry]int{}
		}
		if h.counts[port][e] += sign; h.counts[port][e] == 0 {
			delete(h.counts[port], e)
		}
		if len(h.counts[port]) == 0 {
			delete(h.counts, port)
		}
	}
}

// beside returns the other entries that h has for the ports of own, sorted.
func (h *Held) beside(own []state.PortEntry) []state.PortEntry {
	var others []state.PortEntry
	for _, e := range own {
		for other := range h.counts[PortOf(e)] {
			if other != e && !slices.Contains(own, other) {
				others = append(others, other)
			}
		}
	}
	slices.SortFunc(others, func(a, b state.PortEntry) int {
		return cmp.Or(cmp.Compare(a.Published, b.Published), cmp.Compare(a.Protocol, b.Protocol),
			cmp.Compare(a.Target, b.Target), cmp.Compare(a.Name, b.Name))
	})
	return slices.Compact(others)
}

// Extend returns the ports for a new task of a service that has the given ones. The second result is
// false if they are the same.
func (h *Held) Extend(ports []*api.PortConfig) ([]*api.PortConfig, bool) {
	others := h.beside(Entries(ports))
	ports = slices.Clip(ports)
	for _, e := range others {
		ports = append(ports, &api.PortConfig{
			Name: e.Name, Protocol: e.Protocol, TargetPort: e.Target, PublishedPort: e.Published,
			PublishMode: api.PortConfig_INGRESS,
		})
	}
	return ports, len(others) > 0
}
