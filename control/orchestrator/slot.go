package orchestrator

import (
	"cmp"
	"slices"
	"time"

	"skep/api"
	"skep/model"
)

// reconcile advances one slot of a service.
func (p *planner) reconcile(svc *api.Service, k key) {
	tasks := p.slotTasks(k)
	if p.reconcileDisconnected(svc, k, tasks) {
		return
	}
	var live []*api.Task
	for _, t := range tasks {
		if wanted(t) {
			live = append(live, t)
			p.noticeDrain(t)
		}
	}
	switch len(live) {
	case 0:
		p.refill(svc, k, tasks)
	case 1:
		if model.Outgoing(live[0]) { // the handover was abandoned
			p.setOutgoing(live[0], false)
			p.out.Again(k)
			return
		}
		p.reconcileTask(svc, k, live[0], without(tasks, live[0]))
	default:
		if model.Moving(live[0]) && k.slot.node == "" {
			p.reconcileMove(svc, k, live, tasks)
			return
		}
		p.reconcileOverlap(svc, k, live, tasks)
	}
}

// reconcileOverlap handles a slot with several wanted tasks: a start-first handover, or duplicates.
func (p *planner) reconcileOverlap(svc *api.Service, k key, live, tasks []*api.Task) {
	slices.SortFunc(live, func(a, b *api.Task) int { return p.compare(svc, b, a) })
	next, before := live[0], live[1]
	if p.handoverPending(svc, next, before) {
		for _, t := range live[2:] {
			p.stop(t, "another task occupies its slot")
		}
		if ended(next) {
			p.stop(next, "") // the update decides whether and when to retry
			return
		}
		p.reconcileTask(svc, k, next, without(tasks, next))
		return
	}
	for _, t := range live[1:] {
		node := p.nodeOf(t)
		reason := "another task occupies its slot"
		switch {
		case t.GetNodeId() != "" && !p.mayStay(p.s, node, t):
			reason = evictionReason(p.s, t, node)
		case model.Outdated(svc, t, node):
			reason = reasonUpdated
		}
		p.stop(t, reason)
	}
	p.out.Again(k)
}

// handoverPending reports whether before must keep running until next is running.
func (p *planner) handoverPending(svc *api.Service, next, before *api.Task) bool {
	return !p.serving(next) && !succeeded(svc, next) && p.serving(before) &&
		!model.Outdated(svc, next, p.nodeOf(next)) && model.Outdated(svc, before, p.nodeOf(before))
}

// serving reports whether t is running on a node where it may stay.
func (p *planner) serving(t *api.Task) bool {
	return runs(t) && p.mayStay(p.s, p.nodeOf(t), t)
}

// reconcileTask starts or replaces the newest wanted task of a slot. An outdated task stays until the
// update reaches its slot.
func (p *planner) reconcileTask(svc *api.Service, k key, t *api.Task, others []*api.Task) {
	if p.needsNewUpdate(svc, t) && p.acceptsTasks(k) {
		p.out.Again(key{aspect: aspectSpec, id: k.id})
	}
	switch {
	case ended(t) && t.GetDesiredState() < api.TaskState_RUNNING && !p.due(svc, k, others):
		// The node rejected the task during the restart delay. Wait out the delay before retrying.
	case ended(t), t.GetNodeId() != "" && !p.mayStay(p.s, p.nodeOf(t), t):
		p.stop(t, evictionReason(p.s, t, p.nodeOf(t)))
		if shouldReplace(svc, t, others) && p.acceptsTasks(k) {
			p.create(svc, k.slot)
		}
	case stranded(t): // the task that it was to replace is gone, so any node will do
		p.stop(t, "node "+nameOf(p.nodeOf(t))+" cannot run it")
		p.create(svc, k.slot)
	case t.GetDesiredState() < api.TaskState_RUNNING && p.due(svc, k, others):
		p.setDesired(t, goal(svc))
	}
}

// due reports whether the next task of a slot may start now. If the restart delay is still running, it
// schedules a wake-up. A predecessor that stops requeues the slot by itself.
func (p *planner) due(svc *api.Service, k key, others []*api.Task) bool {
	start, known := p.startsAt(svc, others)
	if known && start.After(p.env.Now) {
		p.out.WakeAt(k, start)
		return false
	}
	return known
}

// refill handles a slot with no wanted task. It creates one if the restart policy allows, or if the
// slot is a node that has become eligible for a global service again.
func (p *planner) refill(svc *api.Service, k key, tasks []*api.Task) {
	last, pinned := lastOccupant(tasks), k.slot.node != ""
	switch {
	case !p.acceptsTasks(k):
	case last == nil && !pinned: // the slot was scaled away
	case last == nil, pinned && !model.EndedByItself(last), shouldReplace(svc, last, without(tasks, last)):
		p.create(svc, k.slot)
	case p.needsNewUpdate(svc, last):
		p.out.Again(key{aspect: aspectSpec, id: k.id})
	}
}

// needsNewUpdate reports whether t is outdated and no update in progress will replace it.
func (p *planner) needsNewUpdate(svc *api.Service, t *api.Task) bool {
	return !model.Updating(svc) && !model.UpdatePaused(svc) && model.Outdated(svc, t, p.nodeOf(t))
}

// acceptsTasks reports whether a task may be created in a slot. A node slot must be up and active.
func (p *planner) acceptsTasks(k key) bool {
	if k.slot.node == "" {
		return true
	}
	n, _ := p.s.Nodes.Get(k.slot.node)
	return !lost(n) && n.GetSpec().GetAvailability() == api.NodeSpec_ACTIVE
}

// startsAt returns when the next task of a slot may start, given the slot's other tasks. The time is
// unknown while a predecessor is still shutting down.
func (p *planner) startsAt(svc *api.Service, others []*api.Task) (start time.Time, known bool) {
	if slices.ContainsFunc(others, p.stopping) {
		return time.Time{}, false
	}
	if len(others) == 0 {
		return p.env.Now, true
	}
	last := slices.MaxFunc(others, model.ByCreation)
	// While an update is paused, an outdated task restarts with its own spec.
	updated := !model.UpdatePaused(svc) && model.Outdated(svc, last, p.nodeOf(last))
	if !occupies(last) || !model.EndedByItself(last) || updated {
		return p.env.Now, true // not a restart
	}
	at, delay := model.StateChangedAt(last), model.RestartDelay(svc, last)
	if at.Sub(p.env.Now) > delay {
		return p.env.Now, true // the clock was set back
	}
	return at.Add(delay), true
}

// stopping reports whether t was told to stop but may still be running.
func (p *planner) stopping(t *api.Task) bool { return !wanted(t) && !p.stopped(t) }

// compare ranks the tasks of a slot. The greater task is up to date, further along, or newer.
func (p *planner) compare(svc *api.Service, a, b *api.Task) int {
	rank := func(t *api.Task) int {
		if ended(t) {
			return -1
		}
		return int(t.GetStatus().GetState())
	}
	current := func(t *api.Task) int {
		if model.Outdated(svc, t, p.nodeOf(t)) {
			return 0
		}
		return 1
	}
	return cmp.Or(cmp.Compare(current(a), current(b)), cmp.Compare(rank(a), rank(b)), model.ByCreation(a, b))
}

// slotTasks returns the tasks of a slot, oldest first.
func (p *planner) slotTasks(k key) []*api.Task {
	if k.slot.node == "" {
		return slices.SortedFunc(p.s.TasksInSlot(k.id, k.slot.number), model.ByCreation)
	}
	var tasks []*api.Task
	for t := range p.s.TasksOn(k.slot.node) {
		if t.GetServiceId() == k.id {
			tasks = append(tasks, t)
		}
	}
	slices.SortFunc(tasks, model.ByCreation)
	return tasks
}

func created(t *api.Task) time.Time { return t.GetMeta().GetCreatedAt().AsTime() }

func without(tasks []*api.Task, t *api.Task) []*api.Task {
	rest := make([]*api.Task, 0, len(tasks))
	for _, o := range tasks {
		if o != t {
			rest = append(rest, o)
		}
	}
	return rest
}
