package orchestrator

import (
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// specRule names the rule that chose the spec of a new task.
type specRule uint8

const (
	specCurrent        specRule = iota // the spec of the service
	specOfScheduledRun                 // the spec with which the run of a scheduled job began
	specFallback                       // the slot's last good spec, because a node rejected the new one
	specWhilePaused                    // the spec that the slot had, because the update is paused
	specInherited                      // the outdated spec of a task that had to leave its node
)

// specChoice is the spec that a slot runs next.
type specChoice struct {
	rule    specRule
	spec    *api.TaskSpec
	version *api.Version
}

// nextSpec decides which spec a slot runs next, for every new task. The first rule that applies decides.
//
// tasks are those of the slot, oldest first. old is the task that has ended or must leave its node. It is nil if the
// slot is new, or if an update replaces its task.
func (p *planner) nextSpec(svc *api.Service, tasks []*api.Task, old *api.Task) specChoice {
	like := func(rule specRule, t *api.Task) specChoice {
		return specChoice{rule, withLatestPlacement(svc, t.GetSpec()), t.GetSpecVersion()}
	}
	current := specChoice{specCurrent, svc.GetSpec().GetTask(), svc.GetSpecVersion()}
	end := endingOf(svc, old)

	if state.Scheduled(svc.GetSpec()) {
		spec, version := p.specOfRun(svc)
		return specChoice{specOfScheduledRun, spec, version}
	}

	// A task that ended in an outage says nothing about its spec.
	endedByItself := end.attempt && !endedInOutage(old)
	newSpecRejected := endedByItself && end.kind == endRejected && hasSpecVersion(svc, old)
	if newSpecRejected && updateUnproven(svc) {
		if good := lastGoodTask(svc, tasks); good != nil && p.canRunAgain(svc, good, tasks) {
			return like(specFallback, good)
		}
	}

	// A paused update must not spread a spec that may be broken.
	if model.UpdatePaused(svc) {
		if t := incumbent(svc, tasks); t != nil && p.missingDependency(t.GetSpec()) == "" {
			return like(specWhilePaused, t)
		}
		if model.WasRollingBack(svc) || svc.GetPreviousSpec() == nil {
			return specChoice{specWhilePaused, current.spec, current.version}
		}
		return specChoice{specWhilePaused, svc.GetPreviousSpec().GetTask(), svc.GetPreviousSpecVersion()}
	}

	rolledBack := model.RollingBack(svc) || svc.GetUpdateStatus().GetState() == api.UpdateStatus_ROLLBACK_COMPLETED
	switch {
	case old == nil, model.Job(svc.GetSpec()):
	case endedByItself: // its spec may be at fault
	case rolledBack: // the current spec is the last good one
	case p.outdated(svc, old) && p.canRecreate(old):
		// A drain or a node failure must not spread a spec faster than the update's parallelism and delay allow.
		return like(specInherited, old)
	}
	return current
}

// lastGoodTask returns the newest task of a slot from before the update. It returns nil if the slot has started a
// newer spec since, because that may have changed its data.
func lastGoodTask(svc *api.Service, tasks []*api.Task) *api.Task {
	for _, t := range slices.Backward(tasks) {
		good := predatesUpdate(svc, t)
		attempt := !good || hasSpecVersion(svc, t)
		started := seenRunning(t) || exited(t)
		switch {
		case !occupies(t), attempt && !started:
		case good:
			return t
		default:
			return nil
		}
	}
	return nil
}

// predatesUpdate reports whether t has the rollback target of svc or an earlier spec. A task can have that spec
// under a later version.
func predatesUpdate(svc *api.Service, t *api.Task) bool {
	return t.GetSpecVersion().GetIndex() <= svc.GetPreviousSpecVersion().GetIndex() ||
		model.SameTask(t.GetSpec(), svc.GetPreviousSpec().GetTask())
}

// canRunAgain reports whether a slot with these tasks may fall back to the spec of t.
func (p *planner) canRunAgain(svc *api.Service, t *api.Task, tasks []*api.Task) bool {
	rejected := endingOf(svc, t).kind == endRejected
	return p.outdated(svc, t) && !rejected && shouldReplace(svc, t, without(tasks, t)) && p.canRecreate(t)
}

// incumbent returns the task that last held a slot. That is the newest task, unless it is a replacement that never
// took over.
func incumbent(svc *api.Service, tasks []*api.Task) *api.Task {
	last := lastOccupant(tasks)
	for _, t := range tasks {
		if hasToMove(t) || failedToReplace(svc, last, t) {
			return t
		}
	}
	return last
}

// failedToReplace reports whether an update created next to replace old, but never stopped old for it.
func failedToReplace(svc *api.Service, next, old *api.Task) bool {
	if model.WasRollingBack(svc) {
		return false // a rollback never returns to the task that it replaced
	}
	stop := state.StopOf(old)
	onlyStaged := state.StagedFor(next) == old.GetId() && !seenRunning(next) && !stop.ByUpdate()
	exitedFirst := state.Replaces(next) == old.GetId() && model.ExitedDuringUpdate(svc, next) && stop.Code != state.StopUpdated
	wait := state.WaitOf(next)
	turnedAway := wait.Refused || wait.Late && wait.ByLeader() && !wait.Data
	neverServed := state.Replaces(next) == old.GetId() && turnedAway && !stop.ByUpdate()
	return onlyStaged || exitedFirst || neverServed
}
