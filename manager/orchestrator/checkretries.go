package orchestrator

import (
	"slices"
	"time"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/sites/verdict"
	"skep/internal/state"
)

// imageCheckInterval is assumed for the check of an image. No manager can see its interval, so this one is short.
const imageCheckInterval = 5 * time.Second

// labelCheckRetries gives a new task at least [verdict.RecoveryLimit]. The number is stored, because an engine must get
// the same task each time, however its service changes.
func labelCheckRetries(svc *api.Service, t *api.Task) {
	// A VPN container fails its check while it reconnects, and its replacement would also restart its clients.
	ownsNetwork := state.HostSettingsOf(t.GetSpec()).SharesNetwork
	if !isOnlyHolderOfData(svc, t) && !ownsNetwork {
		return
	}
	check := t.GetSpec().GetContainer().GetHealthcheck()
	interval := check.GetInterval().AsDuration()
	switch {
	case slices.Equal(check.GetTest(), []string{"NONE"}):
		return
	case interval > 0:
	case len(check.GetTest()) > 0:
		interval = state.DefaultCheckInterval
	default:
		interval = imageCheckInterval
	}
	intervals := (verdict.RecoveryLimit-1)/max(interval, time.Millisecond) + 1
	needed := int32(intervals) + 1 // the time begins with the first failure
	state.SetCheckRetries(t, max(needed, check.GetRetries(), state.DefaultCheckRetries))
}

// isOnlyHolderOfData reports whether t is the only replica of a project's service that has data.
func isOnlyHolderOfData(svc *api.Service, t *api.Task) bool {
	spec := svc.GetSpec()
	if !state.IsProjectSingleton(spec) {
		return false
	}
	return claims.CanWriteData(nil, t.GetSpec())
}
