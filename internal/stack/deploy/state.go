package deploy

import "skep/api/skep"

// serviceState is how far a run has come with one service. It is derived again each time, from the record and the latest
// observation, and never stored. STATES.md lists the transitions, and service.go has those that the run makes.
type serviceState uint8

const (
	// The run has yet to write it.
	statePending serviceState = iota // it is written once its dependencies are met
	stateBlocked                     // its write waits for an image, or for a removed service to stop

	// The run has written it, and waits for it.
	stateExitedEarly // it has exited while a dependency's name did not resolve, and is written again once that does
	stateFailing     // it or one of its guests fails, but the run has yet to act on that
	stateAwaitsGuest // it has converged, and a service that uses its network has not
	stateLingering   // every proxy has switched to its new tasks, and only a monitor period or an old task remains
	stateStopping    // an old task uses a grace period that its spec declares, and no new one is starting
	stateStalled     // it cannot start until something changes in the swarm
	stateConverging  // its tasks are being replaced or started, or its job runs

	// The run is done with it.
	stateSettled // it has converged; the run still notices if that changes
	stateSkipped // there is nothing to wait for: it does not run, is deferred, or an undo has left it to another client
	stateSpared  // an undo leaves it its new image, unless a site or a guest fails without the old one
	stateFailed  // the run has given up on it
)

// state is the rule table. The first row that matches decides.
func (s *service) state() serviceState {
	switch {
	case s.Failed:
		return stateFailed
	case s.Spared:
		return stateSpared
	case s.deferred:
		return stateSkipped
	case !s.Written && s.obstacle != nil:
		return stateBlocked
	case !s.Written:
		return statePending
	case s.Id == "":
		return stateSkipped
	case s.ExitedEarly && !s.removed():
		return stateExitedEarly
	case s.failure != nil:
		return stateFailing
	case s.awaitedGuest != nil:
		return stateAwaitsGuest
	case s.reachedGoal():
		return stateSettled
	case s.onlyLingers():
		return stateLingering
	case s.usesGrace && s.status.Starting == 0:
		return stateStopping
	case s.lacksResources():
		return stateStalled
	}
	return stateConverging
}

// unwritten reports whether the run still has to write the service.
func (s serviceState) unwritten() bool { return s == statePending || s == stateBlocked }

// unfinished reports whether the run has something left to write or to wait for.
func (s serviceState) unfinished() bool { return s < stateSettled }

// awaited reports whether dependent services wait for it. Otherwise it will make no further progress in this run.
func (s serviceState) awaited() bool { return s <= stateSettled }

// watched reports whether the run follows its status.
func (s serviceState) watched() bool { return s.awaited() && !s.unwritten() }

// progresses reports whether its state can change without a write by the run, or a change in the swarm.
func (s serviceState) progresses() bool {
	return s.unfinished() && s != statePending && s != stateStalled
}

// succeeded reports whether the run is done with it, and has not given up.
func (s serviceState) succeeded() bool { return !s.unfinished() && s != stateFailed }

// removed reports whether another client has removed s.
func (s *service) removed() bool { return s.failure != nil && s.failure.Removed }

// reachedGoal reports whether s has converged and, if another service waits for that, completed.
func (s *service) reachedGoal() bool {
	if s.declared.AwaitedToComplete {
		return s.completed()
	}
	return s.progress.Reached
}

func (s *service) completed() bool {
	return s.progress.Reached && s.status.Completed >= s.status.Desired
}

// lacksResources reports whether a task of s waits for something, such as a node, that s is not about to free itself.
func (s *service) lacksResources() bool {
	if s.status.GetState() != skep.ServiceConvergence_STALLED || s.status.Starting > 0 {
		return false
	}
	if s.job() && s.status.Running > 0 {
		return false // that task frees its resources when it completes
	}
	return !s.progress.Delayed // as does a task after its stop delay
}

// onlyLingers reports whether the visitors of s already get the answers that they will get after the run.
func (s *service) onlyLingers() bool {
	if s.runsOnce() || len(s.guests) > 0 {
		return false
	}
	allRun := s.status.GetDesired() > 0 && s.status.GetUpToDate() == s.status.GetDesired()
	return allRun && s.handover.Complete
}
