package deploy

import (
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/service/converge"
	"skep/internal/service/depends"
	"skep/internal/state"
)

// This file decides when a service may be written.

// The conditions of depends_on. Any other waits until the service has converged.
const (
	conditionStarted   = "service_started"
	conditionCompleted = "service_completed_successfully"
)

// obstacleInterval is the time between attempts to write a blocked service.
const obstacleInterval = 500 * time.Millisecond

// stallPatience is how long a start or a restart waits for a stalled dependency. Every new task with data is stalled
// for a moment, until its node has reported its volumes.
const stallPatience = 30 * time.Second

// ready returns the services that can be written now.
func (r *Run) ready() []*service {
	var ready []*service
	for _, s := range r.services {
		if r.mayWrite(s) {
			ready = append(ready, s)
		}
	}
	return ready
}

func (r *Run) mayWrite(s *service) bool {
	switch s.state() {
	case statePending:
		return r.awaitedDependency(s) == nil
	case stateBlocked:
		// A clock that was set back must not delay the next attempt.
		due := r.now.Sub(s.obstacle.metAt).Abs() >= obstacleInterval
		return due && r.awaitedDependency(s) == nil
	case stateExitedEarly:
		return r.unresolved(s) == nil
	default:
		return false
	}
}

// awaitedDependency returns the first dependency that keeps s from being written, or nil.
func (r *Run) awaitedDependency(s *service) *skep.StackDependency {
	for _, d := range s.declared.DependsOn {
		if r.awaits(s, d) {
			return d
		}
	}
	return nil
}

// awaits reports whether s cannot be written yet because of one of its dependencies.
func (r *Run) awaits(s *service, d *skep.StackDependency) bool {
	other := r.byName[d.Service]
	if other == nil {
		return false // it is no part of this run
	}
	if s.neverRuns || other.neverRuns {
		return false
	}
	if !other.state().awaited() {
		return false // it will make no further progress in this run
	}
	if r.writesAll() && (r.expired() || r.givesUpOrderFor(other)) {
		return false // writing everything matters more than the order
	}
	if other.state().watched() && s.startsAfter(d) {
		return false
	}
	return !r.meets(other, d.Condition)
}

// givesUpOrderFor reports whether a run that writes all services no longer waits for s, because that cannot start.
func (r *Run) givesUpOrderFor(s *service) bool {
	if s.state() != stateStalled {
		return false
	}
	return r.isUndo() || r.now.Sub(s.stalledSince).Abs() >= stallPatience
}

// meets reports whether s meets a condition of depends_on.
func (r *Run) meets(s *service, condition string) bool {
	switch {
	case s.status == nil:
		return false
	case condition == conditionCompleted:
		return s.completed()
	case condition == conditionStopped:
		return s.progress.Reached
	case s.anyTask(lacksOnlyGoodAnswer):
		return true // a good answer may need the dependent service, such as a migration
	case condition != conditionStarted:
		return s.progress.Reached || s.progress.Usable
	case s.lacksName():
		return r.nameOverdue(s)
	}
	return s.hasStarted()
}

func lacksOnlyGoodAnswer(w state.Wait) bool {
	return w.For == state.ForAnswer && w.Failing && !w.Refused
}

// hasStarted reports whether every container of s has started, or any one of a job.
func (s *service) hasStarted() bool {
	started := s.status.UpToDate + s.status.Restarting + s.status.Completed
	if converge.HasHealthCheck(s.declared.Spec) {
		started += s.status.Starting // such a task is not reported running until it is healthy
	}
	if s.job() && started > 0 {
		return true
	}
	return started >= s.status.Desired
}

// startsAfter reports whether the tasks of s wait for a dependency themselves, because they use its network. If the
// deploy waited too, an old version of s would follow the dependency's new task, only to be replaced.
func (s *service) startsAfter(d *skep.StackDependency) bool {
	return d.Condition != conditionStopped && d.Service == s.ownerName()
}

// ownerName returns the service whose network s uses, or "".
func (s *service) ownerName() string {
	return state.HostSettingsOf(s.declared.Spec.GetTask()).NetworkOf
}

// requires reports whether s cannot be written without the named service.
func (s *service) requires(name string) bool {
	return slices.ContainsFunc(s.declared.DependsOn, func(d *skep.StackDependency) bool { return d.Service == name && !d.Optional })
}

func (s *service) dependsOn(name string) bool {
	return slices.ContainsFunc(s.declared.DependsOn, func(d *skep.StackDependency) bool { return d.Service == name })
}

// behind returns a service and all that it depends on, such as the application behind nginx, the nearest first.
func (r *Run) behind(name string) []string {
	order := depends.Graph{}
	for _, s := range r.services {
		order[s.Name] = s.declared.DependsOn
	}
	return order.WithDependencies([]string{name})
}
