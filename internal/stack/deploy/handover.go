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
	// BehindGate is set while the gate of a deploy keeps visitors from a running task.
	BehindGate bool
}

func (r *Run) warnOfOverdueProxies(s *service) {
	for _, check := range s.handover.Routes {
		if check.State != state.RouteOverdue || !check.At.After(s.WrittenAt.AsTime()) {
			continue
		}
		warning := fmt.Sprintf("%s did not use the new route of service %s within two minutes, so the deploy went on, "+
			"and requests may have failed; see that proxy's log", check.Proxy, s.Name)
		if !slices.Contains(r.record.Warnings, warning) {
			r.record.Warnings = append(r.record.Warnings, warning)
		}
	}
}

func (s *service) awaitsProxy() bool {
	return slices.ContainsFunc(s.handover.Routes, func(c state.RouteCheck) bool { return c.State == state.RouteAwaited })
}
