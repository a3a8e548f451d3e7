package orchestrator

import (
	"cmp"
	"maps"
	"slices"

	"skep/api"
	"skep/model"
)

// rollout caches the progress of a rolling update. It is derived from stored objects alone, so every
// leader computes the same value. Only slots marked stale are recomputed.
type rollout struct {
	spec   *api.ServiceSpec // the cache is valid for this spec and status
	status *api.UpdateStatus
	config *api.UpdateConfig

	specs specCache

	slots map[slotID]*progress
	stale map[slotID]bool

	count [updateStates]int // slots by state
	spare int               // slots in which the update displaced no assigned task
	order []slotID          // slots in update order, possibly including finished ones; nil if it must be recomputed

	// These indexes save a step from scanning all slots.
	unplaced   map[slotID]bool // slots with nothing but an unplaceable new task
	active     map[slotID]bool // slots that may still count against parallelism
	failed     map[slotID]bool // slots with a failed new task
	unrecorded map[slotID]bool // slots with a new task whose start time is not recorded yet
}

// todo counts the slots that need a task from the update.
func (r *rollout) todo() int { return r.countStates(updateState.needsTask) }

// tried counts the slots that have had a task of the update.
func (r *rollout) tried() int { return r.countStates(updateState.tried) }

func (r *rollout) countStates(matches func(updateState) bool) int {
	total := 0
	for s := range updateStates {
		if matches(s) {
			total += r.count[s]
		}
	}
	return total
}

// rollout returns the progress of the service's update or, if none is running, the work one would do.
func (p *planner) rollout(svc *api.Service) *rollout {
	r := p.rollouts[svc.GetId()]
	if r == nil || r.spec != svc.GetSpec() || r.status != svc.GetUpdateStatus() {
		r = newRollout(svc)
		for at, tasks := range p.slotsOf(svc) {
			r.put(at, p.progress(svc, r, at, tasks))
		}
		delete(p.rollouts, svc.GetId())
		if model.Updating(svc) {
			p.rollouts[svc.GetId()] = r
		}
	}
	for _, at := range slices.SortedFunc(maps.Keys(r.stale), slotID.compare) {
		r.put(at, p.progress(svc, r, at, p.slotTasks(key{id: svc.GetId(), slot: at})))
	}
	clear(r.stale)
	return r
}

func newRollout(svc *api.Service) *rollout {
	return &rollout{
		spec: svc.GetSpec(), status: svc.GetUpdateStatus(), config: model.UpdateRules(svc), specs: newSpecCache(svc.GetSpec()),
		slots: map[slotID]*progress{}, stale: map[slotID]bool{}, unplaced: map[slotID]bool{},
		active: map[slotID]bool{}, failed: map[slotID]bool{}, unrecorded: map[slotID]bool{},
	}
}

// put records the progress of a slot. A nil g removes the slot.
func (r *rollout) put(at slotID, g *progress) {
	prev := cmp.Or(r.slots[at], &progress{})
	cur := cmp.Or(g, &progress{})
	keepsItsTurn := prev.state.needsTask() && prev.compare(cur) == 0
	if cur.state.needsTask() && !keepsItsTurn {
		r.order = nil
	}
	if r.slots[at] != nil {
		r.count[prev.state]--
		delete(r.slots, at)
	}
	if g != nil {
		r.count[g.state]++
		r.slots[at] = g
	}
	r.spare += boolToInt(cur.evidence.spare) - boolToInt(prev.evidence.spare)
	mark(r.unplaced, at, unplaceable(cur.evidence.starting) && !cur.old.staying())
	mark(r.active, at, cur.state.tried())
	mark(r.failed, at, len(cur.evidence.failed) > 0)
	mark(r.unrecorded, at, len(cur.evidence.unrecorded) > 0)
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

func mark[K comparable](set map[K]bool, at K, member bool) {
	if member {
		set[at] = true
	} else {
		delete(set, at)
	}
}

// compare orders two slots for an update. Slots with no task that stays go first, because updating them
// costs no capacity. Retries go after first attempts. The tasks that keep a port open go after those that
// cannot, so that a rollback leaves no gap.
func (g *progress) compare(o *progress) int {
	return cmp.Or(compareBool(g.old.staying(), o.old.staying()), cmp.Compare(len(g.evidence.failed), len(o.evidence.failed)),
		compareBool(o.old.missesPorts, g.old.missesPorts))
}

// batchSize returns how many slots the update may replace now, given the number of busy ones.
func (r *rollout) batchSize(busy int) int {
	limit := r.config.GetParallelism()
	if limit == 0 {
		return r.todo()
	}
	free := limit - min(limit, uint64(busy))
	return int(min(uint64(r.todo()), free))
}

// nextSlots returns up to n slots to update.
func (r *rollout) nextSlots(n int) []slotID {
	if r.order == nil {
		for at, g := range r.slots {
			if g.state.needsTask() {
				r.order = append(r.order, at)
			}
		}
		slices.SortFunc(r.order, func(a, b slotID) int { return cmp.Or(r.slots[a].compare(r.slots[b]), a.compare(b)) })
	}
	over := func(at slotID) bool { return r.slots[at] == nil || !r.slots[at].state.needsTask() }
	for len(r.order) > 0 && over(r.order[0]) {
		r.order = r.order[1:]
	}
	var next []slotID
	for _, at := range r.order {
		if len(next) == n {
			break
		}
		if !over(at) {
			next = append(next, at)
		}
	}
	return next
}
