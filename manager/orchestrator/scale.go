package orchestrator

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/internal/data/claims"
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
		p.removeSlots(k, p.surplus(svc, replicas))
	}
}

// awaitsScaleDown reports whether a replicated service has more slots than replicas.
func (p *planner) awaitsScaleDown(svc *api.Service) bool {
	mode := svc.GetSpec().GetReplicated()
	return mode != nil && p.view.of(svc.GetId()).size() > mode.GetReplicas()
}

// removeSlots marks every task in the given slots for removal.
func (p *planner) removeSlots(k key, slots []uint64) {
	for _, slot := range slots {
		if p.out.Full() {
			p.out.Again(k)
			return
		}
		for _, t := range slices.Collect(p.s.TasksInSlot(k.id, slot)) {
			if wanted(t) {
				t = model.Shallow(t)
				p.withdraw(t)
			}
			if occupies(t) {
				p.setDesired(t, api.TaskState_REMOVE)
			}
		}
	}
}

// slotHealth orders slots for a scale-down, which removes the highest values first.
type slotHealth int

const (
	healthRunning    slotHealth = iota // a task is running
	healthStarting                     // a task is starting on a node
	healthRestarting                   // the last task exited, and its replacement is not running yet
	healthUnplaced                     // without a node that it can stay on
	healthDead                         // nothing runs or is about to
)

// candidate is a slot that a scale-down may remove.
type candidate struct {
	slot   uint64
	health slotHealth
	node   *api.Node
	rank   int // scratch space for interleave
}

// surplus returns the slots to remove in a scale-down. Less healthy slots go first. Equally healthy ones
// are chosen to leave the most even spread: over each placement preference in turn, then over nodes.
// Ties remove high slot numbers.
//
// Local data belongs to a slot, and a service that is created again gets the lowest numbers. So those stay
// whatever the spread, and under the policy hold whatever their health.
func (p *planner) surplus(svc *api.Service, keep uint64) []uint64 {
	candidates := p.candidates(svc) // sorted below so that the ones to keep come first
	hasData := len(p.claims.Mounts(p.s, svc, claims.FirstTask(svc))) > 0
	held := hasData && claims.WaitsForData(p.s, svc)
	slices.SortFunc(candidates, func(a, b candidate) int {
		if held || a.health == b.health {
			return cmp.Compare(a.slot, b.slot)
		}
		return cmp.Compare(a.health, b.health)
	})
	if !hasData {
		spread(svc, candidates)
	}
	removed := candidates[keep:]
	slices.Reverse(removed)
	// Batch by node, so that each agent gets one message.
	slices.SortStableFunc(removed, func(a, b candidate) int { return strings.Compare(a.node.GetId(), b.node.GetId()) })
	surplus := make([]uint64, len(removed))
	for i, c := range removed {
		surplus[i] = c.slot
	}
	return surplus
}

// spread reorders candidates of equal health so that every prefix is spread as evenly as possible.
func spread(svc *api.Service, candidates []candidate) {
	interleave(candidates, (*api.Node).GetId)
	for levels := model.Levels(placementOf(svc.GetSpec())); len(levels) > 0; levels = levels[:len(levels)-1] {
		interleave(candidates, func(n *api.Node) string {
			var path []byte
			for _, level := range levels {
				path = strconv.AppendQuote(path, level.Value(n))
			}
			return string(path)
		})
	}
}

// interleave reorders candidates of equal health round-robin by group, keeping the order within each
// group. Every prefix of the result is spread over the groups as evenly as possible.
func interleave(candidates []candidate, groupOf func(*api.Node) string) {
	seen := map[string]int{}
	for i, c := range candidates {
		if c.node != nil {
			group := groupOf(c.node)
			candidates[i].rank = seen[group]
			seen[group]++
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.health, b.health), cmp.Compare(a.rank, b.rank))
	})
}

// candidates describes the occupied slots of a service.
func (p *planner) candidates(svc *api.Service) []candidate {
	bySlot := map[uint64][]*api.Task{}
	for t := range p.s.TasksOf(svc.GetId()) {
		if occupies(t) {
			bySlot[t.GetSlot()] = append(bySlot[t.GetSlot()], t)
		}
	}
	candidates := make([]candidate, 0, len(bySlot))
	for slot, tasks := range bySlot {
		slices.SortFunc(tasks, model.ByCreation)
		c := candidate{slot: slot, health: healthDead}
		for i, t := range tasks {
			switch n := p.nodeOf(t); {
			case !alive(t):
			case drained(n) || !p.mayStay(p.s, n, t):
				c.health = min(c.health, healthUnplaced)
			case ready(t):
				c.health, c.node = healthRunning, n
			case i > 0 && endingOf(svc, tasks[i-1]).attempt:
				c.health, c.node = min(c.health, healthRestarting), n
			default: // during a handover, the newer task decides where the slot is
				c.health, c.node = min(c.health, healthStarting), n
			}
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
