package orchestrator

import (
	"maps"
	"slices"

	"skep/api"
	"skep/internal/health/site"
	"skep/internal/state"
	"skep/internal/workload/stopdelay"
	"skep/model"
)

// A proxy that polls the API keeps sending requests to a task for some time after its desired state
// has changed. So a task of a service with a stop delay is withdrawn first: the new desired state is
// stored, but the dispatcher holds it back from the node until the task is released. To every other
// rule, a withdrawn task is one that is slow to stop.

// planned reports whether a stop leaves time for a delay.
func planned(reason state.Stop) bool {
	switch reason.Code {
	case state.StopUpdated, state.StopRolledBack, state.StopDuplicate, state.StopRebalanced, state.StopNodeDrained,
		state.StopConstraints, state.StopGlobalConstraints:
		return true
	}
	return false
}

// withdraw starts the stop delay of t, if it has one. t is a private copy of a wanted task that is about
// to be stopped or removed.
func (p *planner) withdraw(t *api.Task) {
	svc, _ := p.s.Services.Get(t.GetServiceId())
	if stopdelay.Of(svc) > 0 && p.mayLinger(t) && p.canAffordDelay(svc, t) {
		state.SetWithdrawn(t, p.env.Now)
	}
}

// mayLinger reports whether t can serve requests during a stop delay, and nothing demands that it stop now.
func (p *planner) mayLinger(t *api.Task) bool {
	move, moving := model.MoveOf(t)
	forced := moving && move.Deadline.IsZero() && drained(p.nodeOf(t))
	return runs(t) && !lost(p.nodeOf(t)) && !forced && len(model.HostPorts(t)) == 0
}

// canAffordDelay reports whether svc has a running task besides except, or needs none. Otherwise a delay
// would only keep the replacement from starting.
func (p *planner) canAffordDelay(svc *api.Service, except *api.Task) bool {
	if mode := svc.GetSpec().GetReplicated(); mode != nil && mode.GetReplicas() == 0 {
		return true
	}
	for t := range p.s.TasksOf(svc.GetId()) {
		if t.GetId() != except.GetId() && inService(t, p.nodeOf(t)) {
			return true
		}
	}
	return false
}

// release lets the nodes stop the withdrawn tasks of a service whose delay is over or no longer applies.
// svc is nil if it was removed.
func (p *planner) release(svc *api.Service, k key) {
	if len(p.view.withdrawn[k.id]) == 0 {
		return
	}
	delay := stopdelay.Behind(svc, site.ProxyLag(p.s))
	applies := delay > 0 && p.canAffordDelay(svc, nil)
	var timer alarm
	for _, id := range slices.Sorted(maps.Keys(p.view.withdrawn[k.id])) {
		t, _ := p.s.Tasks.Get(id)
		if end := p.past(state.WithdrawnAt(t)).Add(delay); applies && p.mayLinger(t) && end.After(p.env.Now) {
			timer.set(end)
			continue
		}
		if p.out.Full() {
			p.out.Again(k)
			return
		}
		t = model.Shallow(t)
		state.SetReleased(t)
		p.out.Update(t)
	}
	p.wakeOn(k, timer)
}

// releaseKeys marks a service that has withdrawn tasks. Any change of it or its tasks may release them.
func (o *orchestrator) releaseKeys(service string, dirty func(key)) {
	if len(o.view.withdrawn[service]) > 0 {
		dirty(key{aspect: aspectRelease, id: service})
	}
}

// allReleaseKeys marks every service that has withdrawn tasks.
func (o *orchestrator) allReleaseKeys(dirty func(key)) {
	for _, service := range slices.Sorted(maps.Keys(o.view.withdrawn)) {
		o.releaseKeys(service, dirty)
	}
}
