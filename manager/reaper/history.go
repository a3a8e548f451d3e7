package reaper

import (
	"skep/api"
	"skep/store"
)

// history counts the finished tasks of each slot, so that slots without any can be skipped.
type history struct{ finished map[slot]int }

// slot identifies a service slot. All tasks of a global service count as slot 0.
type slot struct {
	service string
	number  uint64
}

func slotOf(t *api.Task) slot { return slot{t.GetServiceId(), t.GetSlot()} }

// Build implements store.View.
func (h *history) Build(s *store.Snapshot) {
	h.finished = map[slot]int{}
	for t := range s.Tasks.All() {
		h.add(t, 1)
	}
}

// Apply implements store.View.
func (h *history) Apply(c store.Change) {
	if prev, ok := c.Old.(*api.Task); ok {
		h.add(prev, -1)
	}
	if cur, ok := c.New.(*api.Task); ok {
		h.add(cur, 1)
	}
}

func (h *history) add(t *api.Task, n int) {
	if !finished(t) {
		return
	}
	at := slotOf(t)
	if h.finished[at] += n; h.finished[at] == 0 {
		delete(h.finished, at)
	}
}
