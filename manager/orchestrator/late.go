package orchestrator

import (
	"skep/api"
	"skep/internal/service/converge"
	"skep/internal/state"
	"skep/model"
)

// Package readiness decides how long a project's task may take to start. This file applies its decisions to updates.

// leftToReadiness reports whether the update has no deadline for the starting task t at present.
func (u *updater) leftToReadiness(t *api.Task) bool {
	if !converge.TimedByLeader(u.svc, t) {
		return false
	}
	w := state.WaitOf(t)
	resumedSince := w.Deadline.Before(u.svc.GetUpdateStatus().GetStartedAt().AsTime())
	return !w.Late || resumedSince
}

// refusedForAnswer reports whether t was stopped because it gave no good answer to the request for its site.
func refusedForAnswer(t *api.Task) bool {
	w := state.WaitOf(t)
	return w.Refused && w.For == state.ForAnswer
}

// resumeForLateTask resumes a project's update once the task that paused it is ready. The service would otherwise keep
// a rollback target that is older than its data.
func (p *planner) resumeForLateTask(svc *api.Service) {
	resumed, paused := model.Resumed(svc, p.env.Now)
	if !paused || !state.IsProject(svc.GetSpec()) {
		return
	}
	for t := range p.s.TasksOf(svc.GetId()) {
		isReady := wanted(t) && readinessOf(t) == readyConfirmed
		if isReady && state.BlamesLateTask(svc.GetUpdateStatus(), t.GetId()) {
			p.setUpdateStatus(svc, resumed.GetState(), resumed.GetMessage())
			return
		}
	}
}

// applyStopFirst stops the old task of a project's handover if the order has since become stop-first. The new task may
// be waiting for a lock that the old one holds.
func (p *planner) applyStopFirst(s *slot) {
	if !state.IsProject(s.svc.GetSpec()) || !model.Updating(s.svc) {
		return
	}
	starting := s.best().GetStatus().GetState() == api.TaskState_STARTING
	if starting && model.UpdateRules(s.svc).GetOrder() == api.UpdateConfig_STOP_FIRST {
		p.stop(s.ranked[1], updateReason(s.svc))
	}
}
