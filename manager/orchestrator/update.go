package orchestrator

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/data/imagevolume"
	"skep/internal/service/fit"
	"skep/internal/service/stopdelay"
	"skep/internal/state"
	"skep/model"
)

// startUpdate starts a rolling update if the service has outdated tasks. It also requeues unsettled
// slots, because the new spec may allow a restart that the old one did not.
func (p *planner) startUpdate(svc *api.Service) {
	if p.upToDate(svc) {
		return
	}
	r := p.rollout(svc)
	var unsettled []slotID
	for at, g := range r.slots {
		if g.unsettled {
			unsettled = append(unsettled, at)
		}
	}
	slices.SortFunc(unsettled, slotID.compare)
	for _, at := range unsettled {
		p.out.Again(key{aspect: aspectSlot, id: svc.GetId(), slot: at})
	}
	switch {
	case updateUnfinished(svc), r.todo() == 0:
	case svc.GetUpdateStatus().GetState() == api.UpdateStatus_ROLLBACK_COMPLETED:
		// The rollback skipped a node. An update could fail and return to the rejected spec.
		p.setUpdateStatus(svc, api.UpdateStatus_ROLLBACK_STARTED, "rollback in progress")
	default:
		p.setUpdateStatus(svc, api.UpdateStatus_UPDATING, "update in progress")
	}
}

// updateUnfinished reports whether an update or rollback is in progress or paused.
func updateUnfinished(svc *api.Service) bool { return model.Updating(svc) || model.UpdatePaused(svc) }

// upToDate reports whether every slot has exactly one wanted task, started and not outdated. It is the
// fast path for changes such as scaling, which need no rollout.
func (p *planner) upToDate(svc *api.Service) bool {
	if svc.GetSpec().GetReplicated() == nil {
		return false // the view counts only numbered slots
	}
	slots, specs := p.view.of(svc.GetId()), newSpecCache(svc.GetSpec())
	for t := range p.s.TasksOf(svc.GetId()) {
		if occupies(t) && slots.count(t.GetSlot()).wanted != 1 {
			return false
		}
		outdated := wanted(t) && specs.outdated(svc, t, &p.s.Nodes)
		if outdated || startIsDeferred(t) {
			return false
		}
	}
	return true
}

// update advances the rolling update of a service, if it has one.
func (p *planner) update(svc *api.Service, k key) {
	if !model.Updating(svc) {
		delete(p.rollouts, k.id)
		p.noticeRecovery(svc, k)
		p.resumeForLateTask(svc)
		return
	}
	if p.awaitsScaleDown(svc) {
		p.out.Again(key{aspect: aspectSize, id: k.id}, k) // scale down first, while healthy slots are still running
		return
	}
	(&updater{planner: p, svc: svc, r: p.rollout(svc)}).step(k)
}

// updater decides the next step of one service's update or rollback.
type updater struct {
	*planner
	svc *api.Service
	r   *rollout
}

// step replaces tasks up to the parallelism limit, takes the failure action when too many fail, and
// completes the update after the last monitor period.
func (u *updater) step(k key) {
	if !u.recordStartTimes() {
		u.out.Again(k)
		return
	}
	now := u.timing()
	if t := u.r.failure(now); t != nil {
		u.fail(t)
		return
	}
	if problem := u.networkProblem(u.svc.GetSpec()); problem != "" && u.r.todo() > 0 {
		u.pause(state.DueToProblem(problem)) // no task may be stopped for one that cannot start
		return
	}
	if problem := u.dataProblem(); problem != "" {
		u.giveUp(state.DueToProblem(problem))
		return
	}
	if batch := u.r.nextSlots(u.r.batchSize(now.busy)); len(batch) > 0 {
		for _, at := range batch {
			if u.out.Full() {
				break
			}
			u.replace(at)
		}
		u.out.Again(k) // a slot updated twice does not use up parallelism
		return
	}
	if u.r.todo() == 0 && now.busy == 0 {
		u.finish(k)
		return
	}
	u.wakeOn(k, now.changes)
}

// finish completes an update that has no slot left to replace or wait for, once the last monitor period is over.
func (u *updater) finish(k key) {
	if u.hasSilentTask() || u.hasReturningTask() || u.hasVacantNode() || u.awaitFirstReport(k) {
		return
	}
	if end := u.lastReached().Add(u.r.monitor()); end.After(u.env.Now) {
		u.out.WakeAt(k, end)
		return
	}
	u.complete()
}

// replace creates a task of the current spec in a slot. An old task that works keeps running until the
// new one runs or, without an overlap, is prepared. Any other task stops at once.
func (u *updater) replace(at slotID) {
	overlaps := u.updateOverlaps(u.svc, at)
	reason := stopFirstReason(u.svc)
	if overlaps {
		reason = updateReason(u.svc)
	}
	slot := u.read(u.slotTasks(key{id: u.svc.GetId(), slot: at}))
	stages := !overlaps && slot.running != nil && u.worthKeeping(slot.running)
	for _, t := range slot.live {
		switch {
		case stages && t == slot.running:
		case ended(t):
			u.stop(u.withoutEndedDrain(t), state.Stop{})
		case overlaps && inService(t, u.nodeOf(t)), overlaps && t == slot.running && u.mayKeep(t):
			u.setOutgoing(t, true)
		default:
			u.stop(u.withoutEndedDrain(t), reason)
		}
	}
	next, _ := u.newTask(u.svc, at, nil)
	if u.r.slots[at].state.tried() {
		state.SetReattempt(next)
	}
	if stages {
		u.stage(slot.running, next)
		return
	}
	if id := u.displaced(u.svc, slot.tasks); id != "" {
		state.SetReplaces(next, id)
	}
	u.out.Create(next)
}

// fail takes the failure action because of task t.
func (u *updater) fail(t *api.Task) {
	reason := state.DueToTask + t.GetId()
	if !ended(t) {
		reason = state.DueToLateTask(t.GetId(), fmt.Sprintf("did not start within %s", stopdelay.StartDeadline(u.svc, t)))
		if problem := t.GetStatus().GetErr(); fit.Staged(t) && problem != "" {
			reason += ": " + problem // the task is about to be stopped, and then loses it
		}
	}
	if w := state.WaitOf(t); w.Late && !ended(t) {
		reason = state.DueToLateTask(t.GetId(), w.Failure)
	}
	if state.OutOfMemory(t) {
		reason += ": " + state.ErrorOf(t)
	}
	u.giveUp(reason)
}

// giveUp rolls an update back if its spec says so, and otherwise pauses it. A rollback always pauses.
func (u *updater) giveUp(reason string) {
	rollBack := !model.RollingBack(u.svc) && u.svc.GetSpec().GetUpdate().GetFailureAction() == api.UpdateConfig_ROLLBACK && u.svc.GetPreviousSpec() != nil
	if missing := u.missingDependency(u.svc.GetPreviousSpec().GetTask()); rollBack && missing != "" {
		rollBack, reason = false, reason+"; cannot roll back: "+missing+" was removed"
	}
	if rollBack {
		u.out.Update(model.RolledBack(imagevolume.BeforeRollback(u.s, u.svc), u.env.Now, state.AutomaticRollbackMessage(reason)))
		return
	}
	u.pause(reason)
}

// pause pauses an update or rollback. reason continues the sentence "update paused".
func (u *updater) pause(reason string) {
	if model.RollingBack(u.svc) {
		u.setUpdateStatus(u.svc, api.UpdateStatus_ROLLBACK_PAUSED, "rollback paused "+reason)
		return
	}
	u.setUpdateStatus(u.svc, api.UpdateStatus_PAUSED, "update paused "+reason)
}

// FailedInEverySlot reports whether an update completed only because its spec tolerates that every
// new task failed. The service may still look converged between two crashes.
func FailedInEverySlot(status *api.UpdateStatus) bool {
	return status.GetState() == api.UpdateStatus_COMPLETED && state.OutcomeOf(status) == state.FailedInEverySlot
}

func (u *updater) complete() {
	old := 0
	for _, g := range u.r.slots {
		old += boolToInt(g.keepsOldSpec())
	}
	outcome := state.Succeeded
	if old > 0 {
		outcome = state.OldTasksRemain
	} else if u.r.unproven() != nil {
		outcome = state.FailedInEverySlot
	}
	final := api.UpdateStatus_COMPLETED
	if model.RollingBack(u.svc) {
		final = api.UpdateStatus_ROLLBACK_COMPLETED
	}
	u.setUpdateStatus(u.svc, final, state.CompletionMessage(u.svc.GetUpdateStatus(), outcome, old))
}

// setUpdateStatus writes the update status of a service.
func (p *planner) setUpdateStatus(svc *api.Service, next api.UpdateStatus_UpdateState, message string) {
	svc = model.Shallow(svc)
	now := timestamppb.New(p.env.Now)
	status := &api.UpdateStatus{State: next, Message: message, StartedAt: svc.GetUpdateStatus().GetStartedAt()}
	switch next {
	case api.UpdateStatus_UPDATING, api.UpdateStatus_ROLLBACK_STARTED:
		status.StartedAt = now
	case api.UpdateStatus_COMPLETED, api.UpdateStatus_ROLLBACK_COMPLETED:
		status.CompletedAt = now
	}
	svc.UpdateStatus = status
	p.out.Update(svc)
}

// recordStartTimes sets state.RanLabel on new running tasks. It returns false if the step filled up.
func (u *updater) recordStartTimes() bool {
	for _, at := range slices.SortedFunc(maps.Keys(u.r.unrecorded), slotID.compare) {
		for _, t := range u.r.slots[at].evidence.unrecorded {
			if u.out.Full() {
				return false
			}
			noted := model.Shallow(t)
			state.SetStart(noted, state.Start{
				ManagerTime: model.StateChangedAt(t), NodeTime: t.GetStatus().GetTimestamp().AsTime(),
			})
			u.out.Update(noted)
		}
	}
	return true
}
