package deploy

import (
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/converge"
	"skep/internal/state"
)

// Under Compose, a service's name resolves as soon as its container has started. In a swarm it resolves only once
// a task is healthy, and programs such as nginx exit until then.

// namePatience is how long a plain depends_on waits for the name. The health check may need the dependent service.
const namePatience = time.Minute

// lacksName reports whether s is a project's service that is on its way to its first running task.
func (s *service) lacksName() bool {
	if !state.IsProject(s.declared.Spec) || s.job() {
		return false
	}
	if !s.state().watched() || s.state() == stateStalled {
		return false
	}
	return s.status.GetDesired() > 0 && s.status.Running+s.status.Restarting+s.status.Completed == 0
}

// nameOverdue reports whether the container of s has been starting for namePatience.
func (r *Run) nameOverdue(s *service) bool {
	return !s.startingSince.IsZero() && r.now.Sub(s.startingSince).Abs() >= namePatience
}

// unresolved returns a plain dependency of s whose name does not resolve yet, or nil.
func (r *Run) unresolved(s *service) *skep.StackDependency {
	for _, d := range s.declared.DependsOn {
		other := r.byName[d.Service]
		if other == nil || d.Condition != conditionStarted {
			continue
		}
		if other.lacksName() {
			return d
		}
	}
	return nil
}

// excuseMissingName keeps the exits of s from counting as a failure, if a missing name may explain them. The run
// restarts s once the name resolves, because its update may have been paused or rolled back.
func (r *Run) excuseMissingName(s *service) {
	if s.hasExited() && r.unresolved(s) != nil {
		s.excuseExit()
	}
	if s.state() == stateExitedEarly {
		s.progress = converge.Progress{Text: "has exited, and is restarted once its dependencies run"}
	}
}

// hasExited reports whether a task of s has exited since the run wrote it.
func (s *service) hasExited() bool {
	if !s.state().watched() || s.status == nil {
		return false
	}
	rollsBack := s.status.Update.GetState() == api.UpdateStatus_ROLLBACK_STARTED && !s.ExpectsRollback
	return s.failure != nil || s.status.Restarts > 0 || rollsBack
}
