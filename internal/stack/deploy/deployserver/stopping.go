package deployserver

import (
	"time"

	"skep/api"
	"skep/internal/stack/deploy"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

const (
	// promptStop is how long a task may take to stop without counting as slow. Most tasks have ended by then, and pausing
	// the deploy's timeout for them would only add writes to the store.
	promptStop = 2 * time.Second
	// killMargin is how long after its grace period an engine may take to kill a task, and to report that.
	killMargin = 10 * time.Second
)

// stoppingOf returns the services of a stack that have a task which has to stop and still runs, by name. That includes
// removed services.
func stoppingOf(s *store.Snapshot, stack string, now time.Time) map[string]deploy.Stopping {
	byName := map[string]deploy.Stopping{}
	for t := range s.Tasks.All() {
		if !lookup.Belongs(t.GetServiceAnnotations(), stack) || !hasContainer(s, t) {
			continue
		}
		_, serviceExists := s.Services.Get(t.ServiceId)
		if serviceExists && model.Wanted(t.DesiredState) {
			continue
		}
		name := t.GetServiceAnnotations().GetName()
		stopping := byName[name]
		stopping.Grace = max(stopping.Grace, graceInUse(t, now))
		if !serviceExists {
			stopping.LeavesNetworkOf = state.HostSettingsOf(t.Spec).NetworkOf
		}
		byName[name] = stopping
	}
	return byName
}

// hasContainer reports whether t has started and not ended, on a node that can still report its end.
func hasContainer(s *store.Snapshot, t *api.Task) bool {
	reached := t.GetStatus().GetState()
	if reached != api.TaskState_STARTING && reached != api.TaskState_RUNNING {
		return false
	}
	node, _ := s.Nodes.Get(t.NodeId)
	return !model.NodeLost(node)
}

// graceInUse returns the grace period that the spec of t declares, if t is using it. Otherwise it returns 0. The last
// write to such a task is the one that told its node to stop it.
func graceInUse(t *api.Task, now time.Time) time.Duration {
	if model.Wanted(state.DesiredOnNode(t)) {
		return 0 // it waits out its stop delay
	}
	grace := t.GetSpec().GetContainer().GetStopGracePeriod().AsDuration()
	if process, _ := model.Process(t.Spec); process != nil {
		grace = process.GetStopGrace().AsDuration()
	}
	used := now.Sub(t.GetMeta().GetUpdatedAt().AsTime())
	if used < promptStop || used-killMargin > grace {
		return 0
	}
	return grace
}
