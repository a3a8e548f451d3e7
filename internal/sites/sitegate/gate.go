package sitegate

import (
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// releaseTime is how long a gate exists after it has opened at the latest. A waiting request fails if its gate is gone.
const releaseTime = time.Minute

// State is the state of a service's gate.
type State uint8

const (
	// None is the usual state: the service has no gate.
	None State = iota
	// Open lets through the visitors who have waited.
	Open
	// Closed makes visitors wait.
	Closed
)

// Of returns the state of the gate of svc, which may be nil.
func Of(s *store.Snapshot, svc *api.Service, now time.Time) State {
	if !state.IsProjectSingleton(svc.GetSpec()) {
		return None
	}
	tasks := slices.Collect(s.TasksOf(svc.GetId()))
	unchangedFor := now.Sub(lastChange(tasks)).Abs()
	if unchangedFor >= verdict.GateLimit+releaseTime {
		return None
	}
	deploys := slices.DeleteFunc(gatingDeploys(s, svc), func(d *skep.StackDeploy) bool {
		// A gate that appeared ahead of the waiting route would delay that route until Traefik's next poll.
		return oldTaskServes(d, tasks) || hasReleasedAll(s, d, now)
	})
	switch {
	case len(deploys) == 0:
		return None
	case !slices.ContainsFunc(deploys, isRunning), unchangedFor >= verdict.GateLimit:
		return Open
	case slices.ContainsFunc(tasks, admitsVisitors):
		return Open
	}
	marker := site.GateMarker(s, svc)
	if marker == nil {
		return Open
	}
	// A single proxy that is slow has not closed its gate yet, and would apply an opening only when the old task stops.
	hasSeveralProxies := len(marker.Proxies) > 1 || marker.Unasked
	if hasSeveralProxies && slices.ContainsFunc(tasks, func(t *api.Task) bool { return awaitsSlowProxy(s, t, now) }) {
		return Open
	}
	return Closed
}

// Hides reports whether a gate in this state keeps visitors from t, although t runs.
func (g State) Hides(t *api.Task) bool { return g == Closed && isUnanswered(t) }

// HidesTask reports whether the gate of svc keeps visitors from any running task.
func HidesTask(s *store.Snapshot, svc *api.Service, now time.Time) bool {
	return slices.ContainsFunc(slices.Collect(s.TasksOf(svc.GetId())), isUnanswered) && Of(s, svc, now) == Closed
}

// MarkNewTask marks t if a running deploy gates its service. t is a private copy of a task that has not been ready yet.
func MarkNewTask(s *store.Snapshot, t *api.Task) {
	if svc, exists := s.Services.Get(t.GetServiceId()); exists && runningDeploy(s, svc) != nil {
		state.SetGateMark(t, state.Unanswered)
	}
}

// gatingDeploys returns the deploys that gate svc or have gated it. Such a deploy runs until its undo has ended.
func gatingDeploys(s *store.Snapshot, svc *api.Service) []*skep.StackDeploy {
	if !site.Declared(svc.GetSpec()) {
		return nil
	}
	gatesService := func(part *skep.DeployedService) bool { return part.Gated && part.Name == store.NameOf(svc) }
	return slices.DeleteFunc(collection.Deploys().All(s), func(d *skep.StackDeploy) bool {
		return !slices.ContainsFunc(d.Services, gatesService)
	})
}

// runningDeploy returns the running deploy that gates svc, or nil.
func runningDeploy(s *store.Snapshot, svc *api.Service) *skep.StackDeploy {
	deploys := gatingDeploys(s, svc)
	if i := slices.IndexFunc(deploys, isRunning); i >= 0 {
		return deploys[i]
	}
	return nil
}

func isRunning(d *skep.StackDeploy) bool { return d.Phase != skep.StackDeploy_ENDED }

// hasReleasedAll reports whether d has ended so long ago that no visitor can still wait at its gates.
func hasReleasedAll(s *store.Snapshot, d *skep.StackDeploy, now time.Time) bool {
	record, _ := s.Resources.Get(state.DeployID(d.Stack, d.Id))
	return !isRunning(d) && now.Sub(record.GetMeta().GetUpdatedAt().AsTime()).Abs() >= releaseTime
}

// oldTaskServes reports whether d has yet to withdraw the task that served when d began.
func oldTaskServes(d *skep.StackDeploy, tasks []*api.Task) bool {
	return slices.ContainsFunc(tasks, func(t *api.Task) bool {
		return isReady(t) && !isUnanswered(t) && model.StateChangedAt(t).Before(d.StartedAt.AsTime())
	})
}

// lastChange returns when one of the tasks last started, stopped or was told to.
func lastChange(tasks []*api.Task) (last time.Time) {
	for _, t := range tasks {
		if t.GetDesiredState() == api.TaskState_READY {
			continue // it is only being prepared
		}
		at := t.GetMeta().GetUpdatedAt().AsTime()
		if isReady(t) {
			at = model.StateChangedAt(t)
		}
		if at.After(last) {
			last = at
		}
	}
	return last
}

func admitsVisitors(t *api.Task) bool {
	if isReady(t) {
		return !isUnanswered(t)
	}
	return runs(t) && state.GateMarkOf(t) == state.StillServes
}

// awaitsSlowProxy reports whether t keeps running for a proxy that should have shown the waiting route by now. That can take
// minutes, for which the other proxies must not keep visitors from a task that works.
func awaitsSlowProxy(s *store.Snapshot, t *api.Task, now time.Time) bool {
	if !state.Withdrawn(t) {
		return false
	}
	isAwaited := state.RouteCheckOf(t).For(site.WaitingMarker(t)).State == state.RouteAwaited
	return isAwaited && now.Sub(state.WithdrawnAt(t)) > site.ProxyLag(s)
}

func isUnanswered(t *api.Task) bool { return runs(t) && state.GateMarkOf(t) == state.Unanswered }

func runs(t *api.Task) bool { return t.GetStatus().GetState() == api.TaskState_RUNNING }

func isReady(t *api.Task) bool { return runs(t) && model.Wanted(t.GetDesiredState()) }
