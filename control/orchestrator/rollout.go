package orchestrator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// rollout caches the progress of a rolling update. It is derived from stored objects alone, so every
// leader computes the same value. Only slots marked stale are recomputed.
type rollout struct {
	spec   *api.ServiceSpec // the cache is valid for this spec and status
	status *api.UpdateStatus
	config *api.UpdateConfig

	differs func(*api.Task) bool // see differsFrom

	slots map[slotID]*progress
	stale map[slotID]bool

	order   []slotID // slots in update order, possibly including finished ones; nil if it must be recomputed
	todo    int      // slots still to update
	updated int      // slots with a task created by this update
	spare   int      // updated slots in which no assigned task was displaced

	unplaced map[slotID]bool // updated slots with nothing but an unplaceable task
	active   map[slotID]bool // updated slots that may still count against parallelism
	failed   map[slotID]bool // updated slots with a failed task
	ran      map[slotID]bool // updated slots with a task whose start time is not recorded yet
}

// progress is the state of an update in one slot.
type progress struct {
	todo    bool // the slot still has to be updated
	serving bool // an outdated task is running
	refused bool // the slot keeps its earlier version, because the new one was rejected
	// leaving is the outdated running task if it is being drained, so that the update need not wait for it.
	leaving *api.Task
	// missesPorts means that this task cannot keep one of its ingress ports open.
	missesPorts bool
	// unsettled means that the slot has no wanted task, several, or one waiting to start. A spec change can
	// affect such a slot without making it outdated.
	unsettled bool
	// kept is an outdated task that is kept in case its node returns.
	kept *api.Task

	// The remaining fields describe the tasks created by this update.
	updated  bool      // there is at least one
	spare    bool      // the newest did not displace an assigned task
	starting *api.Task // wanted but not running yet
	since    time.Time // when the deadline of starting began
	reached  time.Time // when the first one started running or exited
	started  bool      // one of them has run, and was not interrupted within the monitor period
	forgiven bool      // one of them failed before the update was resumed
	newest   *api.Task
	live     []*api.Task // wanted, and not ended
	failed   []*api.Task // exited within the monitor period
	ran      []*api.Task // running, with no start time recorded yet
}

// staying reports whether an outdated task is running that only the update would stop.
func (g *progress) staying() bool { return g.serving && g.leaving == nil }

// rollout returns the progress of the service's update or, if none is running, the work one would do.
func (p *planner) rollout(svc *api.Service) *rollout {
	r := p.rollouts[svc.GetId()]
	if r == nil || r.spec != svc.GetSpec() || r.status != svc.GetUpdateStatus() {
		r = p.newRollout(svc)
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

func (p *planner) newRollout(svc *api.Service) *rollout {
	r := &rollout{
		spec: svc.GetSpec(), status: svc.GetUpdateStatus(), config: model.UpdateRules(svc), differs: differsFrom(svc.GetSpec()),
		slots: map[slotID]*progress{}, stale: map[slotID]bool{}, unplaced: map[slotID]bool{},
		active: map[slotID]bool{}, failed: map[slotID]bool{}, ran: map[slotID]bool{},
	}
	for at, tasks := range p.slotsOf(svc) {
		r.put(at, p.progress(svc, r, at, tasks))
	}
	return r
}

// differsFrom returns a predicate that reports whether a task differs from want, a precondition
// for being outdated. Tasks share spec pointers, so each distinct spec is compared once.
func differsFrom(want *api.ServiceSpec) func(*api.Task) bool {
	sameTask := memoize(func(have *api.TaskSpec) bool { return proto.Equal(have, want.GetTask()) })
	sameEndpoint := memoize(func(have *api.EndpointSpec) bool { return proto.Equal(have, want.GetEndpoint()) })
	return func(t *api.Task) bool {
		return !sameTask(t.GetSpec()) || !sameEndpoint(t.GetEndpoint().GetSpec()) || state.MissesPorts(t)
	}
}

// memoize caches the result of f by pointer.
func memoize[T any](f func(*T) bool) func(*T) bool {
	answers := map[*T]bool{}
	return func(v *T) bool {
		answer, known := answers[v]
		if !known {
			answer = f(v)
			answers[v] = answer
		}
		return answer
	}
}

// progress computes the state of one slot from its tasks, oldest first. It returns nil for a vacant slot.
func (p *planner) progress(svc *api.Service, r *rollout, at slotID, tasks []*api.Task) *progress {
	last := lastOccupant(tasks)
	if last == nil {
		return nil
	}
	outdated := func(t *api.Task) bool { return r.differs(t) && p.outdated(svc, t) }
	slot, g := p.read(tasks), &progress{}
	current, old, waiting := 0, 0, false
	followsOutdated := false // g.starting does, so it is no restart
	var before *api.Task
	for _, t := range tasks {
		if !occupies(t) {
			continue
		}
		switch {
		case !wanted(t):
		case outdated(t):
			old++
			if model.Disconnected(t) {
				g.kept = t
			}
			g.serving = g.serving || (t == slot.running && !model.Disconnected(t))
			if t == slot.running && slot.leaves == leavesForDrain {
				g.leaving = t
			}
			g.missesPorts = g.missesPorts || state.MissesPorts(t)
		default:
			current++
		}
		waiting = waiting || t.GetDesiredState() < api.TaskState_RUNNING
		// A superseded update or rollback may have left a task that has yet to take over.
		takingOver := model.Updating(svc) && g.serving && !runs(t)
		unreplaced := t == last && state.HasStopReason(t) // it was evicted, and its slot has yet to act
		inherited := (wanted(t) && takingOver || (wanted(t) || unreplaced) && carriedOver(svc, t)) && !outdated(t)
		if inherited || createdByUpdate(svc, t) {
			// An earlier task whose node is back keeps its slot, so t, which stood in for it, excuses no other replacement.
			if returned := model.Disconnected(g.starting); !returned {
				g.spare = g.isSpare(svc, before, t) || replacesLeaving(t, tasks)
			}
			g.observe(svc, r, t, p.nodeOf(t))
			if g.starting == t {
				followsOutdated = before != nil && outdated(before)
			}
		}
		before = t
	}
	if g.starting != nil && (g.serving || state.IsReattempt(g.starting) || followsOutdated) {
		g.reached = time.Time{} // a retry of the handover is in flight
	}
	g.unsettled = waiting || current+old != 1
	switch {
	case current > 0: // the slot has its new task
	case g.leaving != nil && old > 1 && svc.GetUpdateStatus().GetCompletedAt() != nil: // a failed update is retried after the move
	case outdated(last) && refusedAttempt(svc, last, tasks) != nil:
		g.refused = true
	case outdated(last): // the update has not reached the slot
		g.todo = p.takesNewTask(svc, at)
	case old > 0: // the old task outlived its replacement
		g.todo = retryHandover(svc, last, tasks) && p.takesNewTask(svc, at)
	case g.reached.IsZero() && !g.started: // nothing has run, and the restart policy has given up
		g.todo = (earlierAttempt(svc, last) || g.lostAttempt(svc, at, last)) && p.takesNewTask(svc, at)
	}
	if g.owesProof() && g.starting == nil && at.node == "" && wanted(g.newest) {
		g.starting = g.newest // the retry is kept on a down node
	}
	g.since = p.deadlineStart(svc, g.starting, tasks)
	if vacant := current+old == 0 && !g.todo; vacant && g.updated && g.reached.IsZero() {
		// The task was evicted in this step. With no deadline, the update waits for its replacement.
		if p.takesNewTask(svc, at) && !endingOf(svc, last).attempt && (at.node != "" || replacesEvicted(svc)) {
			g.starting = last
		}
	}
	return g
}

// createdByUpdate reports whether an update is in progress and t has its spec version.
func createdByUpdate(svc *api.Service, t *api.Task) bool {
	return model.Updating(svc) && hasSpecVersion(svc, t)
}

// carriedOver reports whether t is from an unfinished update that the one in progress superseded. Unless
// t is outdated, the new update has to watch it, because its spec has never proved itself.
func carriedOver(svc *api.Service, t *api.Task) bool {
	return model.Updating(svc) && !model.RollingBack(svc) && svc.GetPreviousSpec() != nil &&
		t.GetSpecVersion().GetIndex() > svc.GetPreviousSpecVersion().GetIndex()
}

// earlierAttempt reports whether t, the last task of a slot in which the update has seen none start or
// fail, is from before the update was resumed or superseded.
func earlierAttempt(svc *api.Service, t *api.Task) bool {
	ofUpdate := createdByUpdate(svc, t) || carriedOver(svc, t)
	stoppedBefore := t.GetMeta().GetVersion().GetIndex() < svc.GetMeta().GetVersion().GetIndex()
	return ofUpdate && !exitedAsExpected(svc, t) && (endingOf(svc, t).attempt || stoppedBefore)
}

// owesProof reports whether the spec has failed in the slot, and no task has shown since that it works.
func (g *progress) owesProof() bool { return g.forgiven && !g.started && g.reached.IsZero() }

// lostAttempt reports whether the update has to replace last itself: that task was evicted before it
// showed anything, and the restart policy leaves the slot empty.
func (g *progress) lostAttempt(svc *api.Service, at slotID, last *api.Task) bool {
	evicted := last == g.newest && state.HasStopReason(last) && at.node == "" && !replacesEvicted(svc)
	return evicted && !exitedAsExpected(svc, last) && (g.owesProof() || model.RanAt(last).IsZero())
}

// takesNewTask reports whether a slot can take a task of the current spec. An update skips the others.
func (p *planner) takesNewTask(svc *api.Service, at slotID) bool {
	if at.node == "" {
		return true
	}
	n, _ := p.s.Nodes.Get(at.node)
	k := key{id: svc.GetId(), slot: at}
	return p.acceptsTasks(k) && (eligible(svc, n, false) || eligible(svc, n, slices.ContainsFunc(p.slotTasks(k), wanted)))
}

// deadlineStart returns when a new task's start deadline begins: the latest of its creation, the last
// resume and the exit of its predecessors. It returns the zero time while a predecessor is stopping.
func (p *planner) deadlineStart(svc *api.Service, starting *api.Task, tasks []*api.Task) time.Time {
	if starting == nil {
		return time.Time{}
	}
	since := p.past(created(starting))
	if resumed := p.past(svc.GetUpdateStatus().GetStartedAt().AsTime()); resumed.After(since) {
		since = resumed
	}
	for _, t := range tasks {
		switch {
		case t == starting || wanted(t):
		case !p.stopped(t):
			return time.Time{}
		case ended(t) && p.past(model.StateChangedAt(t)).After(since):
			since = p.past(model.StateChangedAt(t))
		}
	}
	return since
}

// observe accounts for a task created by the update.
func (g *progress) observe(svc *api.Service, r *rollout, t *api.Task, node *api.Node) {
	g.updated, g.newest = true, t
	if wanted(t) && !ended(t) {
		g.live = append(g.live, t)
	}
	reach := func(when time.Time) {
		if g.reached.IsZero() || when.Before(g.reached) {
			g.reached = when
		}
	}
	ran := model.RanAt(t)
	failed := endingOf(svc, t).attempt && model.RanFor(t) <= r.monitor() && !exitedAsExpected(svc, t)
	if forgiven := failed && !model.ExitedDuringUpdate(svc, t); forgiven || state.Cancelled(t) {
		// Resuming forgave the failure, or it was none, but the slot has yet to show that the spec works.
		g.forgiven = g.forgiven || forgiven
		if wanted(t) {
			g.starting = t // its restart follows the delay
		}
		return
	}
	if cutOff(t, node) || state.HasStopReason(t) {
		g.started = g.started || (ended(t) && model.RanFor(t) > r.monitor())
		return // it was evicted or its node is down, and its replacement has to start again
	}
	g.started = g.started || !ran.IsZero() || exitedAsExpected(svc, t)
	if !ran.IsZero() {
		reach(ran)
	}
	switch {
	case ended(t):
		reach(model.StateChangedAt(t))
		if failed {
			g.failed = append(g.failed, t)
		}
	case runs(t):
		if _, recorded := state.StartOf(t); !recorded && !lacksProcess(t) {
			g.ran = append(g.ran, t)
		}
	case wanted(t) && !model.Disconnected(g.starting): // a task whose node is back keeps its slot
		g.starting = t
	}
}

// cutOff reports whether the node of t is down, or was down when t exited.
func cutOff(t *api.Task, node *api.Node) bool {
	if ended(t) {
		return model.Disconnected(t)
	}
	return wanted(t) && assigned(t) && node != nil && lost(node)
}

// put records the progress of a slot. A nil g removes the slot.
func (r *rollout) put(at slotID, g *progress) {
	prev := cmp.Or(r.slots[at], &progress{})
	cur := cmp.Or(g, &progress{})
	if cur.todo && (!prev.todo || prev.compare(cur) != 0) {
		r.order = nil
	}
	r.todo += boolToInt(cur.todo) - boolToInt(prev.todo)
	r.updated += boolToInt(cur.updated) - boolToInt(prev.updated)
	r.spare += boolToInt(cur.spare) - boolToInt(prev.spare)
	mark(r.unplaced, at, unplaceable(cur.starting) && !cur.staying())
	mark(r.active, at, cur.updated)
	mark(r.failed, at, len(cur.failed) > 0)
	mark(r.ran, at, len(cur.ran) > 0)
	if r.slots[at] = g; g == nil {
		delete(r.slots, at)
	}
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
	return cmp.Or(compareBool(g.staying(), o.staying()), cmp.Compare(len(g.failed), len(o.failed)),
		compareBool(o.missesPorts, g.missesPorts))
}

// nextSlots returns up to n slots to update.
func (r *rollout) nextSlots(n int) []slotID {
	if r.order == nil {
		for at, g := range r.slots {
			if g.todo {
				r.order = append(r.order, at)
			}
		}
		slices.SortFunc(r.order, func(a, b slotID) int { return cmp.Or(r.slots[a].compare(r.slots[b]), a.compare(b)) })
	}
	over := func(at slotID) bool { return r.slots[at] == nil || !r.slots[at].todo }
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

// lastReached returns when the last slot was updated.
func (u *updater) lastReached() time.Time {
	var last time.Time
	for _, g := range u.r.slots {
		if reached := u.past(g.reached); reached.After(last) {
			last = reached
		}
	}
	return last
}
