package orchestrator

import (
	"time"

	"skep/api"
	"skep/internal/service/stopdelay"
	"skep/internal/state"
	"skep/model"
)

// monitor returns how long a new task must run for its exit not to fail the update. As in Docker, the
// period always outlasts the update delay.
func (r *rollout) monitor() time.Duration {
	monitor, delay := r.config.GetMonitor().AsDuration(), r.config.GetDelay().AsDuration()
	if delay > 0 && delay >= monitor {
		return delay + time.Second
	}
	return monitor
}

// timing is the part of a rollout's state that depends on the current time.
type timing struct {
	// busy counts the slots being replaced or waiting out the update delay.
	busy int
	// late is the newest task that missed its start deadline. lateCount counts the slots that have
	// such a task and no other failure.
	late      *api.Task
	lateCount int
	// changes is when these values change.
	changes alarm
}

// timing counts the busy and the late slots. It drops the slots whose delay is over from the active set.
func (u *updater) timing() timing {
	var m timing
	excused, delay := u.r.excused(), u.r.config.GetDelay().AsDuration()
	for at := range u.r.active {
		g := u.r.slots[at]
		switch {
		case !g.state.awaitsTask():
			if !m.busyUntil(u.past(g.evidence.reached).Add(delay), u.env.Now) {
				delete(u.r.active, at)
			}
		case g.since.IsZero(), u.leftToReadiness(g.evidence.starting):
			m.busy++ // there is no deadline, and the slot's next change requeues the update
		case !excused[at]:
			deadline := u.startDeadline(g)
			if m.busyUntil(deadline, u.env.Now) {
				continue
			}
			m.lateCount += boolToInt(!u.r.failed[at])
			m.late = newer(m.late, g.evidence.starting)
			m.busyUntil(deadline.Add(delay), u.env.Now)
		}
	}
	return m
}

// startDeadline returns when the starting task of a slot is late.
func (u *updater) startDeadline(g *progress) time.Time {
	t := g.evidence.starting
	since, changed := u.past(g.since), u.past(model.StateChangedAt(t))
	if state.KeptStarting(t) {
		return u.past(state.WaitOf(t).Deadline)
	}
	if u.r.spare > 0 && assigned(t) {
		since = later(since, changed) // it may have been excused until then
	}
	return since.Add(stopdelay.StartDeadline(u.svc, t))
}

// busyUntil counts a slot as busy if end is after now, and reports whether it did.
func (m *timing) busyUntil(end, now time.Time) bool {
	if !end.After(now) {
		return false
	}
	m.busy++
	m.changes.set(end)
	return true
}

// failure returns the newest failed task if the failure action must be taken, otherwise nil.
func (r *rollout) failure(m timing) *api.Task {
	if r.config.GetFailureAction() == api.UpdateConfig_CONTINUE {
		return nil
	}
	failures, last := m.lateCount+len(r.failed), m.late
	for at := range r.failed {
		for _, t := range r.slots[at].evidence.failed {
			last = newer(last, t)
		}
	}
	if float32(failures) <= r.config.GetMaxFailureRatio()*float32(r.tried()+r.todo()) {
		return nil
	}
	return last
}

// deadlineStart returns when a new task's start deadline begins: the latest of its creation, the last
// resume and the exit of its predecessors. It returns the zero time while a predecessor is stopping.
func (p *planner) deadlineStart(svc *api.Service, starting *api.Task, tasks []*api.Task) time.Time {
	if starting == nil {
		return time.Time{}
	}
	since := later(p.past(created(starting)), p.past(svc.GetUpdateStatus().GetStartedAt().AsTime()))
	for _, t := range tasks {
		switch {
		case wanted(t):
		case p.inTheWay(t):
			return time.Time{}
		case ended(t):
			since = later(since, p.past(model.StateChangedAt(t)))
		}
	}
	return since
}

// lastReached returns when the last slot was updated.
func (u *updater) lastReached() time.Time {
	var last time.Time
	for _, g := range u.r.slots {
		last = later(last, u.past(g.evidence.reached))
	}
	return last
}
