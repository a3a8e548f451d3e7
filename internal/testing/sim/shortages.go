package sim

import (
	"skep/api"
	"skep/model"
	"skep/store"
)

// shortages records the tasks that an update need not wait for. It observes the store because a task
// can be unplaceable for a single step.
type shortages struct {
	spare map[serviceVersion]bool // versions with a task that displaced no other
	// excusable holds the IDs of their tasks that lacked capacity at some time, of tasks whose node went
	// down, of the replacements of tasks that were being drained, and of tasks that predate a change of
	// their update's parallelism.
	excusable map[string]bool
	moved     map[string]bool             // IDs of the tasks that are being moved
	created   map[serviceVersion][]string // task IDs
}

type serviceVersion struct {
	service string
	version uint64
}

// Changed implements store.Observer.
func (s *shortages) Changed(changes []store.Change) {
	for _, c := range changes {
		prev, _ := c.Old.(*api.Service)
		if cur, ok := c.New.(*api.Service); ok && prev != nil && model.UpdateRules(prev).GetParallelism() != model.UpdateRules(cur).GetParallelism() {
			for _, id := range s.created[serviceVersion{cur.GetId(), cur.GetSpecVersion().GetIndex()}] {
				s.excusable[id] = true
			}
		}
		if t, ok := c.New.(*api.Task); ok {
			v := serviceVersion{t.GetServiceId(), t.GetSpecVersion().GetIndex()}
			if c.Old == nil {
				s.created[v] = append(s.created[v], t.GetId())
			}
			s.spare[v] = s.spare[v] || model.Replaces(t) == "" || model.Moving(t)
			s.moved[t.GetId()] = model.Moving(t)
			if s.spare[v] && t.GetStatus().GetErr() != "" || model.Disconnected(t) || s.moved[model.Replaces(t)] {
				s.excusable[t.GetId()] = true
			}
		}
	}
}

// Reset implements store.Observer. The record outlives a leader change.
func (s *shortages) Reset(*store.Snapshot) {}
