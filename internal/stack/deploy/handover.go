package deploy

import (
	"fmt"
	"slices"

	"skep/internal/state"
)

// Handover is how far a service is with giving its visitors to its new tasks.
type Handover struct {
	// Routes has the checks of its new routes.
	Routes []state.RouteCheck
	// Complete is set if no visitor reaches an old task any more. That may still run.
	Complete bool
}

// NoteHandovers takes the handovers of the services, by ID.
func (r *Run) NoteHandovers(of func(serviceID string) Handover) {
	for _, s := range r.services {
		if !s.watched() || Decided(r.record) {
			continue
		}
		s.handover = of(s.Id)
		for _, check := range s.handover.Routes {
			if check.State == state.RouteOverdue && check.At.After(s.WrittenAt.AsTime()) {
				r.warnOfOverdueProxy(s, check.Proxy)
			}
		}
	}
}

func (r *Run) warnOfOverdueProxy(s *service, proxy string) {
	warning := fmt.Sprintf("%s did not use the new route of service %s within two minutes, so the deploy went on, "+
		"and requests may have failed; see that proxy's log", proxy, s.Name)
	if !slices.Contains(r.record.Warnings, warning) {
		r.record.Warnings, r.unsaved = append(r.record.Warnings, warning), true
	}
}

func (s *service) awaitsProxy() bool {
	return slices.ContainsFunc(s.handover.Routes, func(c state.RouteCheck) bool { return c.State == state.RouteAwaited })
}

// onlyLingers reports whether s has its new tasks and their visitors, and waits only for time to pass or old tasks to exit.
func (s *service) onlyLingers() bool {
	if !s.watched() || s.failing || s.job() || s.declared.AwaitedToComplete {
		return false
	}
	allRun := s.status.GetDesired() > 0 && s.status.GetUpToDate() == s.status.GetDesired()
	return allRun && s.handover.Complete && len(s.clients) == 0
}

// mayCheckAhead reports whether the sites already answer as they will at the end of the deploy.
func (r *Run) mayCheckAhead() bool {
	if r.writesAll() || r.record.Options.GetDetach() || len(r.record.Unpruned) > 0 {
		return false
	}
	return r.needsCheck() && !r.any(func(s *service) bool { return !s.settled() && !s.onlyLingers() })
}
