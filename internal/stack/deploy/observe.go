package deploy

import (
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/converge"
	"skep/model"
)

// watchedIDs returns the IDs of the services whose statuses the next observation needs.
func (r *Run) watchedIDs() []string {
	var ids []string
	for _, s := range r.services {
		if !s.state().watched() {
			continue
		}
		ids = append(ids, s.Id)
		for _, g := range s.guests {
			ids = append(ids, g.id)
		}
	}
	return ids
}

// observe updates the facts from which the states of the services follow, and acts on their failures.
func (r *Run) observe(now time.Time, o Observation) {
	previous := r.now
	r.now = now
	r.stopping = o.Stopping
	for _, s := range r.services {
		s.observeWaits(o.Waits)
		s.sparedStatus = o.Spared[s.Name]
	}
	if r.record.Phase != skep.StackDeploy_WRITING {
		return
	}
	for _, s := range r.services {
		if s.state().watched() {
			r.observeService(s, o)
		}
	}
	r.updatePause()
	r.exemptDelays(previous)

	// What a failure means depends on the other services, so those are all observed first.
	for _, s := range r.services {
		r.excuseMissingName(s)
		if s.state() == stateFailing && !Decided(r.record) {
			r.handleFailure(s)
		}
	}
	r.timeStall()
}

func (r *Run) observeService(s *service, o Observation) {
	if s.waiter == nil {
		s.waiter = converge.NewWaiter(s.declared.Spec, s.ExpectsRollback, r.stablePeriod(s))
		s.waiter.GoesBack = r.record.Rollback
		if s.Action == skep.StackChange_NONE && r.record.Options.GetMonitorNewServices() {
			// The deploy that started its tasks watched them for no longer.
			s.waiter.ProvenAfter = min(s.waiter.ProvenAfter, max(r.stablePeriod(s), s.monitorPeriod()))
		}
		if s.WasStopped { // the stack is down, so its dependents do not wait for the monitor period
			s.waiter.UsableAfter = new(r.record.Options.GetStable().AsDuration())
		}
	}
	s.status = o.Statuses[s.Id]
	s.waiter.BehindGate = o.Handovers[s.Id].BehindGate
	s.progress, s.failure = s.waiter.Step(r.now, s.status)
	if r.awaitsOnlySiteCheck(s) {
		s.progress.Reached = true
	}
	if s.startingSince.IsZero() && s.status.GetStarting() > 0 {
		s.startingSince = r.now
	}
	s.usesGrace = o.Stopping[s.Name].Grace > 0
	s.handover = o.Handovers[s.Id]
	r.warnOfOverdueProxies(s)
	r.observeGuests(s, o.Statuses)
	if s.state() != stateStalled {
		s.stalledSince = time.Time{}
	} else if s.stalledSince.IsZero() {
		s.stalledSince = r.now
	}
}

// stablePeriod returns how long the new tasks of s must stay up. Those of an existing service are also monitored by
// its update, unless they only follow a stop.
func (r *Run) stablePeriod(s *service) time.Duration {
	if r.record.Unattended.GetHeld() { // the visitors are waiting, and the watch follows
		return 0
	}
	stable := r.record.Options.GetStable().AsDuration()
	if s.exitedUnreported {
		return max(stable, s.monitorPeriod())
	}
	hasNoUpdate := s.Action == skep.StackChange_CREATE || s.WasStopped
	if !hasNoUpdate || !r.record.Options.GetMonitorNewServices() {
		return stable
	}
	return max(stable, s.monitorPeriod())
}

func (s *service) monitorPeriod() time.Duration {
	return model.UpdateRules(&api.Service{Spec: s.declared.Spec}).GetMonitor().AsDuration()
}
