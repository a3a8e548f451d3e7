package healthreport

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/health/problem"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// reportedFailures is how many health checks in a row a task must fail, unless its files allow fewer.
const reportedFailures = 3

// checkHealthChecks reports the only replicas with data that fail their health check, or were killed for that. They
// count as running in both cases, so no other check notices.
func (h *check) checkHealthChecks() {
	if h.Snapshot == nil {
		return
	}
	failures := map[string]uint32{} // by task ID
	for _, inventory := range collection.Inventories().All(h.Snapshot) {
		if inventory.Error != "" {
			continue
		}
		for _, c := range inventory.GetReport().GetContainers() {
			failures[c.TaskId] = c.FailedChecks
		}
	}
	byName := func(a, b *api.Service) int { return strings.Compare(store.NameOf(a), store.NameOf(b)) }
	for _, svc := range slices.SortedFunc(h.Snapshot.Services.All(), byName) {
		if !state.IsProject(svc.GetSpec()) || state.StackStopped(svc.GetSpec()) {
			continue
		}
		if h.find(problem.ServiceFailing.ID(svc.GetId())).GetSeverity() >= problem.ServiceFailing.Severity() {
			continue // that problem names the check
		}
		f := finding{kind: problem.CheckFailing, about: ofService(svc)}
		if t := h.failingCheck(svc, failures); t != nil {
			f.what = fmt.Sprintf("service %s fails its health check", store.NameOf(svc))
			f.why = fmt.Sprintf("it has failed %d times in a row; its task gets at least five minutes to recover before it is replaced",
				failures[t.GetId()])
			f.next = fmt.Sprintf("'swarmctl service explain %s' shows what the check prints", store.NameOf(svc))
			h.report(f)
		} else if t := h.killedByCheck(svc); t != nil {
			f.what = fmt.Sprintf("service %s was %s", store.NameOf(svc), state.KilledByCheck)
			f.why = fmt.Sprintf("that was %s ago; this ends with an update or a restart of the service, or after a day",
				durationText(h.Now.Sub(model.StateChangedAt(t))))
			h.report(f)
		}
	}
}

// failingCheck returns a running task of svc that uses its raised retries, or nil.
func (h *check) failingCheck(svc *api.Service, failures map[string]uint32) *api.Task {
	for _, t := range site.RunningTasks(h.Snapshot, svc) {
		written := max(t.GetSpec().GetContainer().GetHealthcheck().GetRetries(), 0)
		threshold := min(cmp.Or(uint32(written), reportedFailures), reportedFailures)
		if state.CheckRetries(t) > 0 && failures[t.GetId()] >= threshold {
			return t
		}
	}
	return nil
}

// killedByCheck returns the newest task of the current spec that has recently used up its time to recover, or nil.
func (h *check) killedByCheck(svc *api.Service) *api.Task {
	for _, t := range slices.Backward(slices.SortedFunc(h.Snapshot.TasksOf(svc.GetId()), model.ByCreation)) {
		killed := state.CheckRetries(t) > 0 && state.Unhealthy(t) && !state.WaitOf(t).Refused
		recent := h.Now.Sub(model.StateChangedAt(t)) < state.KillMemory
		if killed && recent && model.SameTask(t.GetSpec(), svc.GetSpec().GetTask()) {
			return t
		}
	}
	return nil
}
