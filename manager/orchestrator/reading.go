package orchestrator

import (
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// reading holds the facts about a slot that reconciliation, updates, moves and the status share. They
// follow from the tasks and their nodes alone.
type reading struct {
	tasks []*api.Task // all, oldest first
	live  []*api.Task // the wanted tasks, oldest first

	// running is the oldest wanted task that was last reported ready, or nil.
	running *api.Task
	// cutOff means that the node of running is down or removed.
	cutOff bool
	// replacement is the newest wanted task, if it is newer than running.
	replacement *api.Task
	// leaves is why running has to leave its node.
	leaves leaveReason
}

// leaveReason is why a running task has to leave its node.
type leaveReason uint8

const (
	stays       leaveReason = iota
	awaitsDrain             // its node is drained, and it is not marked yet
	leavesForDrain
	leavesForRebalance
)

// readSlot reads the tasks of one slot, oldest first.
func readSlot(nodes Nodes, tasks []*api.Task) reading {
	r := reading{tasks: tasks, live: tasks}
	if slices.ContainsFunc(tasks, unwanted) {
		r.live = slices.DeleteFunc(slices.Clone(tasks), unwanted)
	}
	for _, t := range r.live {
		if r.running != nil {
			r.replacement = t
		} else if ready(t) {
			n, _ := nodes.Get(t.GetNodeId())
			r.running, r.cutOff, r.leaves = t, lost(n), whyLeaves(t, n)
		}
	}
	return r
}

// read reads the tasks of one slot, oldest first.
func (p *planner) read(tasks []*api.Task) reading { return readSlot(&p.s.Nodes, tasks) }

// slotsOf returns the tasks of a service by slot, oldest first.
func (p *planner) slotsOf(svc *api.Service) map[slotID][]*api.Task {
	slots := map[slotID][]*api.Task{}
	for t := range p.s.TasksOf(svc.GetId()) {
		at := p.view.slotOf(t)
		slots[at] = append(slots[at], t)
	}
	for _, tasks := range slots {
		slices.SortFunc(tasks, model.ByCreation)
	}
	return slots
}

func unwanted(t *api.Task) bool { return !wanted(t) }

func whyLeaves(t *api.Task, n *api.Node) leaveReason {
	switch {
	case draining(t):
		return leavesForDrain
	case drained(n):
		return awaitsDrain
	case state.Moving(t):
		return leavesForRebalance
	}
	return stays
}

// oldest and newest select a wanted task. They require that there is one.
func (r *reading) oldest() *api.Task { return r.live[0] }
func (r *reading) newest() *api.Task { return r.live[len(r.live)-1] }

// others returns the tasks of the slot except t.
func (r *reading) others(t *api.Task) []*api.Task { return without(r.tasks, t) }
