package model

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/state"
)

// DefaultUpdateDeadline applies when state.UpdateDeadlineLabel is not set.
const DefaultUpdateDeadline = 10 * time.Minute

// ExitedDuringUpdate reports whether t has the current spec version and exited on its own after the
// latest update of s was started or resumed.
func ExitedDuringUpdate(s *api.Service, t *api.Task) bool {
	return t.GetSpecVersion().GetIndex() == s.GetSpecVersion().GetIndex() && EndedByItself(t) && exitedSinceStart(s, t)
}

// Updating reports whether an update or rollback is in progress.
func Updating(s *api.Service) bool {
	current := s.GetUpdateStatus().GetState()
	return current == api.UpdateStatus_UPDATING || RollingBack(s)
}

// RollingBack reports whether a rollback is in progress.
func RollingBack(s *api.Service) bool {
	return s.GetUpdateStatus().GetState() == api.UpdateStatus_ROLLBACK_STARTED
}

// UpdatePaused reports whether an update or rollback is paused.
func UpdatePaused(s *api.Service) bool {
	current := s.GetUpdateStatus().GetState()
	return current == api.UpdateStatus_PAUSED || current == api.UpdateStatus_ROLLBACK_PAUSED
}

// WasRollingBack reports whether a rollback is paused.
func WasRollingBack(s *api.Service) bool {
	return s.GetUpdateStatus().GetState() == api.UpdateStatus_ROLLBACK_PAUSED
}

// UpdateRules returns the update or rollback config in effect, with defaults filled in.
func UpdateRules(s *api.Service) *api.UpdateConfig {
	config := s.GetSpec().GetUpdate()
	if RollingBack(s) {
		config = s.GetSpec().GetRollback()
	}
	rules := updateWithDefaults(config)
	// Two containers cannot share their files. Only an order from the user outranks that.
	if state.DefaultOrderOf(s.GetSpec()) == state.OrderAutomatic && onlyRestarts(s) {
		rules.Order = api.UpdateConfig_STOP_FIRST
	}
	return rules
}

// UpdateDeadline returns the value of state.UpdateDeadlineLabel or the default. See also [StartDeadline].
func UpdateDeadline(s *api.Service) time.Duration {
	return cmp.Or(state.UpdateDeadline(s.GetSpec()), DefaultUpdateDeadline)
}

// startupAllowance is the default deadline of a task that its node is working on. It is generous
// because managers see neither the progress of a pull nor a health check defined by the image.
const startupAllowance = time.Hour

// StartDeadline returns how long the updated task t may take to reach RUNNING. Unless the service
// sets a deadline, it grows once the node prepares t, to allow for the pull and the health check.
func StartDeadline(s *api.Service, t *api.Task) time.Duration {
	if state.UpdateDeadline(s.GetSpec()) > 0 || t.GetStatus().GetState() < api.TaskState_PREPARING {
		return UpdateDeadline(s)
	}
	check := t.GetSpec().GetContainer().GetHealthcheck()
	startPeriod, interval := check.GetStartPeriod(), check.GetInterval()
	if process, err := Process(t.GetSpec()); err == nil && process != nil {
		startPeriod, interval = process.GetHealth().GetStartPeriod(), process.GetHealth().GetInterval()
	}
	const limit = 365 * 24 * time.Hour // keeps the sum from overflowing
	return startupAllowance + min(startPeriod.AsDuration(), limit) + min(interval.AsDuration(), limit)
}

// RanAt returns when t reached RUNNING, or the zero time if that was not recorded.
func RanAt(t *api.Task) time.Time {
	if t.GetStatus().GetState() == api.TaskState_RUNNING {
		return StateChangedAt(t)
	}
	start, _ := state.StartOf(t)
	return start.ManagerTime
}

// RanFor returns how long a terminated task ran, or 0 if its start was not recorded. It uses the
// node's clock because status reports can be delayed.
func RanFor(t *api.Task) time.Duration {
	start, _ := state.StartOf(t)
	if start.NodeTime.IsZero() {
		return 0
	}
	return t.GetStatus().GetTimestamp().AsTime().Sub(start.NodeTime)
}

// Paused returns the status that pauses s's update or rollback, and false if none is in progress.
func Paused(s *api.Service) (*api.UpdateStatus, bool) {
	status := &api.UpdateStatus{State: api.UpdateStatus_PAUSED, Message: "update paused on request", StartedAt: s.GetUpdateStatus().GetStartedAt()}
	if RollingBack(s) {
		status.State, status.Message = api.UpdateStatus_ROLLBACK_PAUSED, "rollback paused on request"
	}
	return status, Updating(s)
}

// Resumed returns the status that resumes s's update or rollback, and false if none is paused.
// Failures before now no longer count.
func Resumed(s *api.Service, now time.Time) (*api.UpdateStatus, bool) {
	status := &api.UpdateStatus{State: api.UpdateStatus_UPDATING, Message: "update in progress", StartedAt: timestamppb.New(now)}
	if WasRollingBack(s) {
		status.State, status.Message = api.UpdateStatus_ROLLBACK_STARTED, "rollback in progress"
	}
	return status, UpdatePaused(s)
}

// RolledBack returns s with its spec and previous spec swapped. The restored spec gets a new
// version, which distinguishes the rollback's tasks from the original ones. The spec of an
// unfinished update is dropped, so that a second rollback cannot return to it. The registry
// credentials are not rolled back.
func RolledBack(s *api.Service, now time.Time, why string) *api.Service {
	v := Shallow(s)
	v.Spec, v.PreviousSpec = withCredentialsOf(s.GetSpec(), s.GetPreviousSpec()), s.GetSpec()
	v.Spec = state.WithStackStopped(v.Spec, state.StackStopped(s.GetSpec())) // a rollback neither stops nor starts a service
	v.SpecVersion, v.PreviousSpecVersion = nextSpecVersion(s), s.GetSpecVersion()
	if unproven(s) {
		v.PreviousSpec, v.PreviousSpecVersion = nil, nil
	}
	v.UpdateStatus = &api.UpdateStatus{State: api.UpdateStatus_ROLLBACK_STARTED, Message: why, StartedAt: timestamppb.New(now)}
	return v
}
