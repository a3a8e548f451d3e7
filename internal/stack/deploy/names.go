package deploy

import (
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/workload/converge"
)

// Under Compose, a service's name resolves as soon as its container has started. In a swarm it resolves only once
// a task is healthy, and programs such as nginx exit until then.

// namePatience is how long a plain depends_on waits for the name. The health check may need the dependent service.
const namePatience = time.Minute

// lacksName reports whether s is a project's service that is on its way to its first running task.
func (s *service) lacksName() bool {
	if !state.FromCompose(s.declared.Spec) || !s.watched() || s.job() || s.stalled() {
		return false
	}
	return s.status.GetDesired() > 0 && s.status.Running+s.status.Completed == 0
}

// observeName times the wait for the name of s, from the start of its container.
func (s *service) observeName(now time.Time) {
	if s.startingSince.IsZero() && s.status.GetStarting() > 0 {
		s.startingSince = now
	}
	s.nameOverdue = !s.startingSince.IsZero() && now.Sub(s.startingSince).Abs() >= namePatience
}

// unresolved returns a plain dependency of s whose name does not resolve yet, or nil.
func (r *Run) unresolved(s *service) *skep.StackDependency {
	for _, d := range s.declared.DependsOn {
		if other := r.byName[d.Service]; other != nil && d.Condition == conditionStarted && other.lacksName() {
			return d
		}
	}
	return nil
}

// excuse reports whether a missing name may explain the exits of s. The run then restarts s once the name resolves,
// because its update may have been paused or rolled back. failure may be nil.
func (r *Run) excuse(s *service, failure *converge.Failure) bool {
	if !s.watched() || s.status == nil {
		return false
	}
	rollsBack := s.status.Update.GetState() == api.UpdateStatus_ROLLBACK_STARTED && !s.ExpectsRollback
	exited := failure != nil || s.status.Restarts > 0 || rollsBack
	if exited && !s.ExitedEarly && r.unresolved(s) != nil {
		s.ExitedEarly, r.unsaved = true, true
	}
	if s.ExitedEarly {
		s.progress = converge.Progress{Text: "has exited, and is restarted once its dependencies run"}
	}
	return s.ExitedEarly
}
