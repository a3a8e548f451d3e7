package orchestrator

import (
	"cmp"
	"slices"
	"strings"

	"skep/api"
	"skep/model"
)

// removeAll marks the tasks of a removed service for removal, node by node so that each agent gets one
// message. It runs under the store lock, so it scans no more tasks than the step can write.
func (p *planner) removeAll(k key) {
	var next []*api.Task
	for t := range p.s.TasksOf(k.id) {
		if occupies(t) {
			next = append(next, t)
		}
		if len(next) > p.out.Left() {
			break
		}
	}
	seen := map[string]bool{}
	for _, t := range next {
		together := []*api.Task{t}
		if node := t.GetNodeId(); node != "" {
			if seen[node] {
				continue
			}
			seen[node] = true
			together = slices.Collect(p.s.TasksOn(node))
		}
		for _, t := range together {
			if t.GetServiceId() != k.id || !occupies(t) {
				continue
			}
			if p.out.Full() {
				p.out.Again(k)
				return
			}
			p.setDesired(t, api.TaskState_REMOVE)
		}
	}
}

// scale adds or removes slots to match the replica count.
func (p *planner) scale(svc *api.Service, k key, replicas uint64) {
	slots := p.view.of(k.id)
	switch have := slots.size(); {
	case have < replicas:
		for range replicas - have {
			if p.out.Full() {
				p.out.Again(k)
				return
			}
			p.create(svc, slotID{number: slots.missing()})
			slots = p.view.of(k.id) // nil until the first task exists
		}
	case have > replicas:
		p.removeSlots(k, p.surplus(k, slots, replicas))
	}
}

// removeSlots marks every task in the given slots for removal.
func (p *planner) removeSlots(k key, slots []uint64) {
	for _, slot := range slots {
		if p.out.Full() {
			p.out.Again(k)
			return
		}
		for _, t := range slices.Collect(p.s.TasksInSlot(k.id, slot)) {
			if occupies(t) {
				p.setDesired(t, api.TaskState_REMOVE)
			}
		}
	}
}

// candidate is a slot that a scale-down may remove.
type candidate struct {
	slot    uint64
	node    string
	running bool
	copy    int // number of better candidates on the same node
}

const last = int(^uint(0) >> 1)

// surplus returns the slots to remove in a scale-down: first unassigned or overlapping slots, then
// slots on the fullest nodes. Ties remove non-running tasks and high numbers first.
func (p *planner) surplus(k key, slots *slotTable, keep uint64) []uint64 {
	candidates := p.candidates(k, slots)
	slices.SortFunc(candidates, func(a, b candidate) int {
		return cmp.Or(compareBool(b.running, a.running), cmp.Compare(a.slot, b.slot))
	})
	copies := map[string]int{}
	for i := range candidates {
		c := &candidates[i]
		if c.node == "" {
			c.copy = last
			continue
		}
		c.copy = copies[c.node]
		copies[c.node]++
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.copy, b.copy) })
	gone := candidates[keep:]
	slices.Reverse(gone)
	slices.SortStableFunc(gone, func(a, b candidate) int { return strings.Compare(a.node, b.node) }) // one message per agent
	surplus := make([]uint64, len(gone))
	for i, c := range gone {
		surplus[i] = c.slot
	}
	return surplus
}

func (p *planner) candidates(k key, slots *slotTable) []candidate {
	bySlot := make(map[uint64]*api.Task, slots.size())
	several := map[uint64]bool{}
	for t := range p.s.TasksOf(k.id) {
		if !occupies(t) {
			continue
		}
		o, seen := bySlot[t.GetSlot()]
		if seen && wanted(o) && wanted(t) {
			several[t.GetSlot()] = true
		}
		if !seen || wanted(t) && !wanted(o) || wanted(t) == wanted(o) && model.ByCreation(t, o) > 0 {
			bySlot[t.GetSlot()] = t
		}
	}
	candidates := make([]candidate, 0, len(bySlot))
	for slot, t := range bySlot {
		c := candidate{slot: slot, node: t.GetNodeId(), running: t.GetStatus().GetState() == api.TaskState_RUNNING}
		if several[slot] {
			c.node = ""
		}
		candidates = append(candidates, c)
	}
	return candidates
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}
