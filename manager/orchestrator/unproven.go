package orchestrator

import (
	"slices"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// An update must not report success, and so replace the rollback target, before one of its tasks has
// run without failing.

// recoveryPeriod is how long a task must run, at least, to redeem an update that failed in every slot.
const recoveryPeriod = time.Minute

// unproven returns the update's newest task if no slot has run one without failing, and otherwise nil.
func (r *rollout) unproven() *api.Task {
	var newest *api.Task
	for _, g := range r.slots {
		if g.evidence.worked && len(g.evidence.failed) == 0 {
			return nil
		}
		if g.state.tried() {
			newest = newer(newest, g.evidence.newest)
		}
	}
	return newest
}

// hasSilentTask reports whether a task of the update could have failed unseen, because its node is silent.
// The update is requeued when the node returns or is declared down.
func (u *updater) hasSilentTask() bool {
	for _, g := range u.r.slots {
		if slices.ContainsFunc(g.evidence.live, func(t *api.Task) bool { return silent(u.nodeOf(t)) }) {
			return true
		}
	}
	return false
}

// hasReturningTask reports whether an outdated task is about to take its slot back, because its node has
// returned or is no longer drained. The change of that task requeues the update.
func (u *updater) hasReturningTask() bool {
	for _, g := range u.r.slots {
		// A slot without such a task yields no node, which counts as lost.
		keptOn, leaves := u.nodeOf(g.old.kept), u.nodeOf(g.old.leaving)
		returned := !lost(keptOn)
		undrained := !lost(leaves) && !drained(leaves)
		if returned || undrained {
			return true
		}
	}
	return false
}

// hasVacantNode reports whether an update of a global service has no task yet, but a node is about to get
// one. Its creation requeues the update.
func (u *updater) hasVacantNode() bool {
	if u.r.tried() > 0 || !model.IsGlobal(u.svc.GetSpec()) {
		return false
	}
	for n := range u.s.Nodes.All() {
		k := key{aspect: aspectSlot, id: u.svc.GetId(), slot: slotID{node: n.GetId()}}
		if u.takesNewTask(u.svc, k.slot) && u.classify(u.svc, k, u.slotTasks(k)).state == slotVacant {
			return true
		}
	}
	return false
}

// awaitFirstReport holds back an update whose tasks were all evicted or cut off too early to tell.
// It fails at the start deadline, unless the spec tolerates that. The result is false if the update may end.
func (u *updater) awaitFirstReport(k key) bool {
	t := u.r.unproven()
	if t == nil || len(u.r.failed) > 0 {
		return false
	}
	deadline := model.UpdateDeadline(u.svc)
	if end := u.deadlineStart(u.svc, t, nil).Add(deadline); end.After(u.env.Now) {
		u.out.WakeAt(k, end)
		return true
	}
	if u.r.config.GetFailureAction() == api.UpdateConfig_CONTINUE || u.r.config.GetMaxFailureRatio() >= 1 {
		return false
	}
	u.fail(t)
	return true
}

// noticeRecovery turns an update that failed in every slot into a successful one once a task has
// lasted, for example because the missing image was pushed.
func (p *planner) noticeRecovery(svc *api.Service, k key) {
	if !FailedInEverySlot(svc.GetUpdateStatus()) {
		return
	}
	period := max(recoveryPeriod, model.UpdateRules(svc).GetMonitor().AsDuration())
	var next alarm
	for t := range p.s.TasksOf(svc.GetId()) {
		running := inService(t, p.nodeOf(t)) && !silent(p.nodeOf(t))
		end := endingOf(svc, t).kind
		finished := occupies(t) && (end == endFinished || end == endRoutine)
		works := running || finished
		if !works || p.outdated(svc, t) {
			continue
		}
		if end := p.past(model.StateChangedAt(t)).Add(period); running && end.After(p.env.Now) {
			next.set(end)
			continue
		}
		message := state.CompletionMessage(svc.GetUpdateStatus(), state.Succeeded, 0)
		p.setUpdateStatus(svc, api.UpdateStatus_COMPLETED, message)
		return
	}
	p.wakeOn(k, next)
}
