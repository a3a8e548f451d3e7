package orchestrator

import (
	"slices"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/internal/volumes/claims"
	"skep/internal/workload/converge"
)

const (
	// recoveryTime is how long a project's database may fail its health check. Nothing can take over from it, and a
	// kill adds a crash recovery to whatever has slowed it down.
	recoveryTime = 5 * time.Minute
	// defaultCheckInterval is Docker's. No manager can see the interval of an image's check, so a short one is assumed.
	defaultCheckInterval, imageCheckInterval = 30 * time.Second, 5 * time.Second
	defaultCheckRetries                      = 3
)

// labelCheckRetries gives a new task its recoveryTime. The number is stored, because an engine must get the same task
// each time, however its service changes.
func labelCheckRetries(svc *api.Service, t *api.Task) {
	if !isOnlyHolderOfData(svc, t) {
		return
	}
	check := t.GetSpec().GetContainer().GetHealthcheck()
	interval := check.GetInterval().AsDuration()
	switch {
	case slices.Equal(check.GetTest(), []string{"NONE"}):
		return
	case interval > 0:
	case len(check.GetTest()) > 0:
		interval = defaultCheckInterval
	default:
		interval = imageCheckInterval
	}
	intervals := (recoveryTime-1)/max(interval, time.Millisecond) + 1
	needed := int32(intervals) + 1 // the time begins with the first failure
	state.SetCheckRetries(t, max(needed, check.GetRetries(), defaultCheckRetries))
}

// isOnlyHolderOfData reports whether t is the only replica of a project's service that has data and no route.
func isOnlyHolderOfData(svc *api.Service, t *api.Task) bool {
	spec := svc.GetSpec()
	if !state.FromCompose(spec) || spec.GetReplicated().GetReplicas() != 1 || converge.HasRouterLabel(spec) {
		return false
	}
	return slices.ContainsFunc(t.GetSpec().GetContainer().GetMounts(), func(m *api.Mount) bool {
		return !m.GetReadonly() && claims.KindOf(nil, m).IsData()
	})
}
