package orchestrator

import (
	"cmp"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// move advances the moves of a service as far as its parallelism and minimum availability allow.
func (p *planner) move(svc *api.Service, k key) {
	if p.awaitsScaleDown(svc) {
		p.out.Again(key{aspect: aspectSize, id: k.id}, k) // surplus slots must not count as available
		return
	}
	var timer alarm
	d := p.survey(svc)
	for _, m := range d.departures {
		if p.out.Full() {
			p.out.Again(k)
			return
		}
		if p.rebaseDeadline(m) {
			p.out.Again(k)
			return
		}
		switch step := d.decide(m); step.action {
		case actionWait:
			if m.Deadline.After(p.env.Now) {
				timer.set(m.Deadline)
			}
			if !step.retry.IsZero() {
				timer.set(step.retry)
			}
		case actionMark:
			p.out.Update(model.WithMove(m.task, model.Move{Deadline: p.env.Now.Add(d.drainDeadline(m))}))
		case actionCancel:
			d.cancelMove(m, step.reason)
		case actionPrepare:
			next := d.replacement(m)
			next.NodeId = m.Target
			if !p.moveOverlaps(svc, m.task) {
				next.DesiredState = api.TaskState_READY
			}
			p.setOutgoing(m.task, true)
			p.out.Create(next)
			d.handovers++
			if p.outdated(svc, m.task) {
				p.out.Again(key{aspect: aspectSpec, id: k.id}) // a slot that is moving does not ask for its update
			}
		case actionStop:
			d.vacate(m, step.stop)
		}
	}
	p.wakeOn(k, timer)
}

// replacement returns the task that succeeds m. If it has a new spec, as during a rollback, the
// rollback treats it as its own.
func (d *disruption) replacement(m departure) *api.Task {
	next, rule := d.newTask(d.svc, m.slot, m.task)
	if rule == specCurrent && d.outdated(d.svc, m.task) {
		state.SetReplaces(next, m.task.GetId())
	}
	return next
}

// vacate stops the task of m before a replacement is running.
func (d *disruption) vacate(m departure, reason state.Stop) {
	if m.next == nil && !m.slot.pinned() && shouldReplace(d.svc, m.task, nil) {
		next := d.replacement(m) // before the stop, while the task is the slot's incumbent
		next.DesiredState = api.TaskState_READY
		d.out.Create(next)
		d.starting++
	} else if m.next != nil {
		d.handovers, d.starting = d.handovers-1, d.starting+1
	}
	d.stop(m.task, reason)
	d.available--
}

// cancelMove leaves the task of m on its node. A replacement that has not taken over is removed rather
// than stopped, because the restart policy judges a slot by its newest task.
func (d *disruption) cancelMove(m departure, reason string) {
	d.out.Update(model.WithoutMove(m.task, reason))
	switch next := m.next; {
	case next == nil, ended(next), d.serving(next):
	case next.GetDesiredState() == api.TaskState_RUNNING && d.handoverPending(d.svc, next, m.task): // the update needs it
	default:
		d.setDesired(next, api.TaskState_REMOVE)
	}
	d.out.Again(key{aspect: aspectSlot, id: d.svc.GetId(), slot: m.slot})
}

// advanceMove advances a slot whose oldest wanted task is moving and has a replacement.
func (p *planner) advanceMove(s *slot) {
	old, next := s.oldest(), s.newest()
	p.stopExtra(s.live[1 : len(s.live)-1])
	move, _ := model.MoveOf(old)
	giveUp := func(reason string) {
		if move.Target != "" { // a drain tries again
			p.out.Update(model.WithoutMove(old, reason))
		}
	}
	switch s.state {
	case slotMoveCutOff:
		p.setDesired(next, api.TaskState_REMOVE)
		giveUp(nodeReason(state.StopNodeDown, p.nodeOf(old)).String())
	case slotMoveSourceLost:
		p.evict(old)
	case slotMoveOutdated:
		p.setDesired(next, api.TaskState_REMOVE)
	case slotMoveDone:
		p.stop(old, p.moveReason(old, move, state.Orderly))
	case slotMoveFailed:
		p.stop(next, state.Stop{})
		if endingOf(s.svc, next).kind != endCancelled {
			giveUp("its replacement exited: " + exitText(next))
		}
	case slotMoveMisplaced:
		p.setDesired(next, api.TaskState_REMOVE)
		if p.mustLeave(next) {
			giveUp(evictionReason(p.s, next, p.nodeOf(next)).String())
		} else {
			giveUp("node " + state.NodeName(p.nodeOf(next)) + " cannot run its replacement: " + next.GetStatus().GetErr())
		}
	case slotMoving:
		overlaps := p.moveOverlaps(s.svc, old) || state.Replaces(next) != ""
		if overlaps && startIsDeferred(next) {
			p.startWhenDue(s, next)
		}
	}
}

// stranded reports whether a rebalance created t for a node that cannot run it.
func stranded(t *api.Task) bool { return t.GetSlot() > 0 && t.GetNodeId() != "" && unplaceable(t) }

// moveReason returns the stop reason of a task that moved.
func (p *planner) moveReason(t *api.Task, move model.Move, manner state.StopManner) state.Stop {
	if move.Target == "" {
		return state.Stop{Code: state.StopNodeDrained, Name: state.NodeName(p.nodeOf(t)), Manner: manner}
	}
	return state.Stop{Code: state.StopRebalanced, Name: p.nodeName(move.Target), Manner: manner}
}

func (p *planner) nodeName(id string) string {
	n, _ := p.s.Nodes.Get(id)
	return cmp.Or(state.NodeName(n), id)
}

// outlastsDrain reports whether t keeps running on a drained node until it is moved. Tasks of jobs and
// tasks that are not running yet are evicted at once.
func outlastsDrain(t *api.Task) bool { return ready(t) && t.GetDesiredState() == api.TaskState_RUNNING }

// hasToMove reports whether a drain or rebalance has marked t, and has yet to stop it.
func hasToMove(t *api.Task) bool { return wanted(t) && state.Moving(t) }

// draining reports whether a drain is moving t, or has moved it.
func draining(t *api.Task) bool {
	move, ok := model.MoveOf(t)
	return ok && move.Target == ""
}

// withoutEndedDrain returns t without the mark of a drain that is over. A forced drain also marks tasks that are
// still starting, and move cancels only the marks of running ones.
func (p *planner) withoutEndedDrain(t *api.Task) *api.Task {
	if draining(t) && !drained(p.nodeOf(t)) {
		return model.WithoutMove(t, "")
	}
	return t
}

// noticeDrain queues the moves of a service if its task t is on a drained node and is not moving yet.
func (p *planner) noticeDrain(t *api.Task) {
	if whyLeaves(t, p.nodeOf(t)) == awaitsDrain && p.serving(t) {
		p.out.Again(key{aspect: aspectMove, id: t.GetServiceId()})
	}
}

// moveKeys marks the services whose moves a change of one of service's tasks can unblock.
func (o *orchestrator) moveKeys(service string, prev, cur *api.Task, dirty func(key)) {
	if o.view.moving[service] > 0 || state.Moving(prev) {
		dirty(key{aspect: aspectMove, id: service})
	}
	if len(o.view.moving) > 0 && justEnded(prev, cur) {
		o.allMoveKeys(dirty)
	}
}

// allMoveKeys marks the services that have a task to move, which may wait for an earlier stage of its drain.
func (o *orchestrator) allMoveKeys(dirty func(key)) {
	for _, id := range o.view.movingServices() {
		dirty(key{aspect: aspectMove, id: id})
	}
}
