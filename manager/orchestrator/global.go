package orchestrator

import (
	"maps"
	"slices"

	"skep/api"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/model"
)

// scaleGlobal queues the nodes on which a global service has a missing or unwanted task.
func (p *planner) scaleGlobal(svc *api.Service, k key) {
	has := map[string]bool{}
	for t := range p.s.TasksOf(k.id) {
		if wanted(t) {
			has[t.GetNodeId()] = true
		}
	}
	for n := range p.s.Nodes.All() {
		if has[n.GetId()] != eligible(svc, n, has[n.GetId()]) {
			p.out.Again(key{aspect: aspectSlot, id: k.id, slot: slotID{node: n.GetId()}})
		}
		delete(has, n.GetId())
	}
	for _, id := range slices.Sorted(maps.Keys(has)) { // removed nodes
		p.out.Again(key{aspect: aspectSlot, id: k.id, slot: slotID{node: id}})
	}
}

// reconcileGlobal reconciles the slot of a global service on one node.
func (p *planner) reconcileGlobal(svc *api.Service, k key) {
	node, exists := p.s.Nodes.Get(k.slot.node)
	tasks := p.slotTasks(k)
	occupied := slices.ContainsFunc(tasks, wanted)
	reason := ineligibleReason(svc, node, occupied)
	if reason.IsZero() {
		p.reconcile(svc, k)
		return
	}
	if exists && p.reconcileDisconnected(svc, k, tasks) {
		return
	}
	keeps := drained(node) && belongsOn(svc, node, occupied) // one running task, until it is moved
	for _, t := range slices.Backward(tasks) {
		switch {
		case keeps && p.serving(t):
			keeps = false
			p.noticeDrain(t)
		case !exists && occupies(t):
			p.setDesired(t, api.TaskState_REMOVE)
		case wanted(t) && ended(t) && !lost(node) && !endedInOutage(t):
			p.evict(t) // without a reason, which would hide that it has failed
		case wanted(t):
			p.stop(t, reason)
		}
	}
}

// belongsOn reports whether the placement of a global service includes n. occupied says whether n has a wanted task
// of the service. A node that cannot get a shipped image is skipped only if it has none. Otherwise its task stays,
// and the update waits for the replacement as it does on a node without room.
func belongsOn(svc *api.Service, n *api.Node, occupied bool) bool {
	spec := svc.GetSpec().GetTask()
	return model.Suits(n, spec) || occupied && fit.LacksOnlyImage(n, spec)
}

// eligible reports whether a global service should run on n. See belongsOn for occupied.
func eligible(svc *api.Service, n *api.Node, occupied bool) bool {
	return ineligibleReason(svc, n, occupied).IsZero()
}

// ineligibleReason returns why a global service must not run on n. It gives no reason if the service should.
func ineligibleReason(svc *api.Service, n *api.Node, occupied bool) state.Stop {
	switch {
	case n == nil:
		return state.Stop{Code: state.StopGlobalNodeRemoved}
	case lost(n):
		return nodeReason(state.StopNodeDown, n)
	case drained(n):
		return nodeReason(state.StopNodeDrained, n)
	case !belongsOn(svc, n, occupied):
		return nodeReason(state.StopGlobalConstraints, n)
	}
	return state.Stop{}
}

// takesNewTask reports whether a slot can take a task of the current spec. An update skips the others.
func (p *planner) takesNewTask(svc *api.Service, at slotID) bool {
	if !at.pinned() {
		return true
	}
	n, _ := p.s.Nodes.Get(at.node)
	k := key{id: svc.GetId(), slot: at}
	// The slot's tasks are read last, because that scans the node.
	return p.acceptsTasks(k) && (belongsOn(svc, n, false) || belongsOn(svc, n, slices.ContainsFunc(p.slotTasks(k), wanted)))
}
