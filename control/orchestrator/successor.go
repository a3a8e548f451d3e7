package orchestrator

import (
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// successor returns the task that follows old, which has to leave its node or was lost with it. In a slot
// that an update has not reached, it has the version of old. Otherwise a drain or a node failure would
// spread an unproven spec faster than the update's parallelism and delay allow.
func (p *planner) successor(svc *api.Service, at slotID, old *api.Task) *api.Task {
	if p.keepsVersion(svc, old) {
		return p.newTaskLike(svc, at, old)
	}
	return p.newTask(svc, at)
}

// keepsVersion reports whether the successor of old has its version. During a rollback it does not, because
// the current spec is the last good one. While an update is paused, newTask chooses the version.
func (p *planner) keepsVersion(svc *api.Service, old *api.Task) bool {
	rolledBack := model.RollingBack(svc) || svc.GetUpdateStatus().GetState() == api.UpdateStatus_ROLLBACK_COMPLETED
	if rolledBack || model.UpdatePaused(svc) || model.Job(svc.GetSpec()) {
		return false
	}
	return p.outdated(svc, old) && p.missingDependency(old.GetSpec()) == "" && !p.missesNetwork(old)
}

// missesNetwork reports whether a network of t was removed.
func (p *planner) missesNetwork(t *api.Task) bool {
	return slices.ContainsFunc(t.GetNetworks(), func(a *api.NetworkAttachment) bool {
		_, exists := p.s.Networks.Get(a.GetNetwork().GetId())
		return !exists
	})
}

// refill creates the task that follows old, which has exited or was stopped. An exit of its own says that
// its version may be at fault, so the slot then gets the current spec, unless that cannot be prepared.
func (p *planner) refill(s *slot, old *api.Task) {
	if like := p.fallback(s, old); like != nil {
		p.out.Create(p.newTaskLike(s.svc, s.key.slot, like))
		return
	}
	if endingOf(s.svc, old).attempt {
		p.create(s.svc, s.key.slot)
		return
	}
	next := p.successor(s.svc, s.key.slot, old)
	p.out.Create(next)
	p.noticeOutdated(s, next)
}

// evictedForResources returns the task that a vacant slot lost because its node shrank, or nil. Abandoned
// attempts to replace that task may be newer, and so may standbys, which never had a node.
func evictedForResources(s *slot) *api.Task {
	placed := slices.DeleteFunc(slices.Clone(s.tasks), func(t *api.Task) bool { return t.GetNodeId() == "" })
	last := lastOccupant(placed)
	candidates := []*api.Task{incumbent(s.svc, placed), last}
	for _, t := range placed { // the attempt may belong to an update that was superseded
		if t.GetId() == model.Replaces(last) && model.RanAt(last).IsZero() {
			candidates = append(candidates, t)
		}
	}
	for _, t := range slices.Backward(placed) { // or it may follow another attempt, which its node cut short
		if !model.RanAt(t).IsZero() {
			candidates = append(candidates, t)
			break
		}
	}
	for _, t := range candidates {
		if state.StopOf(t).Code == state.StopResources {
			return t
		}
	}
	return nil
}

// staleStandby reports whether the standby of a kept task has another version than it would get now.
func (p *planner) staleStandby(s *slot) bool {
	kept, standby := s.oldest(), s.standbys()[0]
	if model.UpdatePaused(s.svc) || !p.outdated(s.svc, standby) {
		return false
	}
	return !p.keepsVersion(s.svc, kept) || kept.GetSpecVersion().GetIndex() != standby.GetSpecVersion().GetIndex()
}
