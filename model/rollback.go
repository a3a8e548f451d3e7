package model

import (
	"iter"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/state"
)

// UpdateUnfinished reports whether the current spec of s has yet to prove itself, which makes the
// previous spec the last good one. That is the case while an update is running or paused, before
// it starts, and if it ended without replacing every task or with a failure in every slot. tasks are
// the tasks of s.
func UpdateUnfinished(s *api.Service, tasks iter.Seq[*api.Task], node func(id string) (*api.Node, bool)) bool {
	if s.GetPreviousSpec() == nil || Job(s.GetSpec()) {
		return false
	}
	if unproven(s) {
		return true
	}
	switch s.GetUpdateStatus().GetState() {
	case api.UpdateStatus_ROLLBACK_STARTED, api.UpdateStatus_ROLLBACK_PAUSED, api.UpdateStatus_ROLLBACK_COMPLETED:
		return false
	}
	if sameTemplate(s.GetSpec(), s.GetPreviousSpec()) {
		return false
	}
	deadSlot, reached := false, s.GetUpdateStatus() != nil
	for t := range tasks {
		n, _ := node(t.GetNodeId())
		skipped := IsGlobal(s.GetSpec()) && n.GetSpec().GetAvailability() == api.NodeSpec_PAUSE
		if Wanted(t.GetDesiredState()) && !skipped && Outdated(s, t, n) {
			return true
		}
		deadSlot = deadSlot || (t.GetSlot() > 0 && t.GetDesiredState() == api.TaskState_SHUTDOWN)
		reached = reached || !Outdated(s, t, n)
	}
	return deadSlot && !reached // nothing runs, and the update is about to start
}

// unproven reports whether the status of s shows an update that has not succeeded.
func unproven(s *api.Service) bool {
	switch status := s.GetUpdateStatus(); status.GetState() {
	case api.UpdateStatus_UPDATING, api.UpdateStatus_PAUSED:
		return true
	case api.UpdateStatus_COMPLETED:
		return state.OutcomeOf(status) != state.Succeeded
	}
	return false
}

// Updated returns a copy of s with a new spec. unfinished is the result of [UpdateUnfinished]: an
// unfinished update keeps its rollback target.
//
// A change that needs no new tasks, such as scaling, joins an unfinished update instead of
// superseding it. The spec version stays, so that the update's tasks are still monitored, and a
// new replica count also applies after a rollback. Scaling also joins an unfinished rollback, which
// would otherwise be reported as a successful update. As in Docker, any change ends a pause.
//
// New registry credentials are not a new version: by themselves they keep the rollback target, and
// that target gets them too.
func Updated(s *api.Service, spec *api.ServiceSpec, unfinished bool, now time.Time) *api.Service {
	v := Shallow(s)
	v.Spec, v.SpecVersion, v.UpdateStatus = spec, nextSpecVersion(s), nil
	same := sameTemplate(s.GetSpec(), spec)
	scaled := same && spec.GetReplicated().GetReplicas() != s.GetSpec().GetReplicated().GetReplicas()
	newLogin := !sameCredentials(s.GetSpec(), spec)
	onlyLogin := newLogin && proto.Equal(redactServiceSpec(s.GetSpec()), redactServiceSpec(spec))
	joinsRollback := (scaled || onlyLogin) && (RollingBack(s) || WasRollingBack(s))
	joins := unfinished || joinsRollback
	if !joins && !onlyLogin {
		v.PreviousSpec, v.PreviousSpecVersion = s.GetSpec(), s.GetSpecVersion()
	}
	v.PreviousSpec = withCredentialsOf(spec, v.PreviousSpec)
	if !joins {
		return v
	}
	if unproven(s) && !sameTemplate(spec, s.GetPreviousSpec()) {
		// The spec has to prove itself even if it replaces no task.
		v.UpdateStatus = &api.UpdateStatus{
			State: api.UpdateStatus_UPDATING, Message: "update in progress", StartedAt: timestamppb.New(now),
		}
	}
	if !same {
		return v
	}
	if scaled && s.GetPreviousSpec() != nil {
		v.PreviousSpec = Shallow(v.PreviousSpec)
		v.PreviousSpec.Mode = spec.GetMode()
	}
	switch resumed, paused := Resumed(s, now); {
	case paused && newLogin: // the new spec version replaces the tasks that could not pull
		v.UpdateStatus = resumed
	case paused:
		v.SpecVersion, v.UpdateStatus = s.GetSpecVersion(), resumed
	case Updating(s):
		v.SpecVersion, v.UpdateStatus = s.GetSpecVersion(), s.GetUpdateStatus()
	}
	return v
}

// RolledBackOnRequest is [RolledBack] at any time. unfinished is the result of [UpdateUnfinished], which
// also covers an update that has not started.
func RolledBackOnRequest(s *api.Service, unfinished bool, now time.Time, why string) *api.Service {
	v := RolledBack(s, now, why)
	if unfinished {
		v.PreviousSpec, v.PreviousSpecVersion = nil, nil
	}
	return v
}

// nextSpecVersion returns the version for a new spec of s. As in SwarmKit, that is the version of s, unless the
// current spec has it already. It does if it was the second write to s in its transaction.
func nextSpecVersion(s *api.Service) *api.Version {
	if current := s.GetSpecVersion().GetIndex(); current > 0 && current >= s.GetMeta().GetVersion().GetIndex() {
		return &api.Version{Index: current + 1}
	}
	return s.GetMeta().GetVersion()
}

// sameTemplate reports whether two specs produce identical tasks.
func sameTemplate(a, b *api.ServiceSpec) bool {
	return SameTask(a.GetTask(), b.GetTask()) && sameEndpoint(a.GetEndpoint(), b.GetEndpoint())
}
