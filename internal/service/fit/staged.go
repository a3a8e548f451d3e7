package fit

import (
	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// A staged task starts only after its predecessor has stopped. On one node, the two therefore hold the
// larger of their reservations, not the sum, and count as one replica.

// succession is a task and its staged replacement, as far as they are on one node.
type succession struct {
	service   string
	old, next share
}

// share is what one task of a succession holds.
type share struct {
	held, wanted bool
	cpu, memory  int64
	discrete     map[string]int64 // by kind; named resources are shared by name
}

// Staged reports whether t was staged and has not been told to start or stop.
func Staged(t *api.Task) bool {
	return t.GetDesiredState() == api.TaskState_READY && state.StagedFor(t) != ""
}

// trackSuccession records that t holds its room or has released it.
func (r *Room) trackSuccession(t *api.Task, held bool) {
	oldID, staged := t.GetId(), Staged(t)
	if staged {
		oldID = state.StagedFor(t)
	} else if !state.StopsFirst(t) {
		return
	}
	s := r.successions[oldID]
	r.discount(s, -1)
	s.service = t.GetServiceId()
	side := &s.old
	if staged {
		side = &s.next
	}
	if *side = (share{}); held {
		*side = shareOf(t)
	}
	r.discount(s, 1)
	if r.successions == nil {
		r.successions = map[string]succession{}
	}
	if r.successions[oldID] = s; !s.old.held && !s.next.held {
		delete(r.successions, oldID)
	}
}

func shareOf(t *api.Task) share {
	reserved := t.GetSpec().GetResources().GetReservations()
	s := share{
		held: true, wanted: model.Wanted(t.GetDesiredState()), cpu: reserved.GetNanoCpus(), memory: reserved.GetMemoryBytes(),
	}
	for _, g := range t.GetAssignedGenericResources() {
		if d := g.GetDiscreteResourceSpec(); d != nil {
			if s.discrete == nil {
				s.discrete = map[string]int64{}
			}
			s.discrete[d.GetKind()] += d.GetValue()
		}
	}
	return s
}

// discount frees (sign 1) or takes back (sign -1) what both tasks of s reserve.
func (r *Room) discount(s succession, sign int64) {
	r.cpu -= sign * min(s.old.cpu, s.next.cpu)
	r.memory -= sign * min(s.old.memory, s.next.memory)
	for kind, amount := range s.old.discrete {
		r.generic.Give([]*api.GenericResource{model.DiscreteResource(kind, sign*min(amount, s.next.discrete[kind]))})
	}
}

// Doubled returns how many replicas of a service have both a wanted task and its staged replacement here.
func (r *Room) Doubled(service string) uint64 {
	var n uint64
	for _, s := range r.successions {
		if s.service == service && s.old.wanted && s.next.held {
			n++
		}
	}
	return n
}
