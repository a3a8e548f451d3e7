package orchestrator

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/service/completion"
	"skep/internal/service/depends"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/loop"
)

// Loop returns the orchestrator loop. It must not be shared between runners.
func Loop() loop.Any {
	o := &orchestrator{view: &view{}, rollouts: map[string]*rollout{}, runs: map[string]*jobRun{}}
	o.noticed = map[int64]time.Time{}
	return loop.Loop[key]{
		Name:  "orchestrator",
		Keys:  o.changedKeys,
		All:   o.allKeys,
		Views: []store.View{o.view, &o.claims},
		Plan:  o.plan,
	}
}

// key is a unit of reconciliation.
type key struct {
	aspect aspect
	id     string // node ID for aspectNode, aspectRoom and aspectWriters, empty for the aspects of any service, otherwise service ID
	slot   slotID // aspectSlot only
}

// precedesSlots reports whether k applies a change of a service, which must happen before its slots act on the new
// spec. Otherwise a restart could give a slot that spec with no update to watch it, or a scale-down could choose
// a slot that was healthy when it was requested.
func (k key) precedesSlots() bool { return k.aspect == aspectSize || k.aspect == aspectSpec }

// slotID identifies a slot within a service: by number or, for a global service, by node.
type slotID struct {
	number uint64
	node   string
}

// pinned reports whether the slot is a node of a global service.
func (a slotID) pinned() bool { return a.node != "" }

func (a slotID) compare(b slotID) int {
	return cmp.Or(cmp.Compare(a.number, b.number), strings.Compare(a.node, b.node))
}

// aspect selects what to reconcile about an object.
type aspect uint8

const (
	aspectSize      aspect = iota // the number of slots
	aspectSpec                    // whether an update must start
	aspectPlacement               // whether tasks still meet the constraints
	aspectUpdate                  // the progress of the update
	aspectMove                    // the tasks that a drain or rebalance moves
	aspectRelease                 // the tasks that wait out a stop delay
	aspectRun                     // the recorded state of the current run of a stack's job
	aspectSlot                    // the tasks of one slot
	aspectNode                    // the consequences of a node change
	aspectRoom                    // the handovers that wait for room on a node
	aspectWriters                 // the tasks on a node that wait for an earlier container to let go of their data
	aspectBlocked                 // the staged tasks, of any service, that an old task may be blocking
	aspectPorts                   // the tasks, of any service, that cannot keep an ingress port open
	aspectKept                    // the tasks, of any service, that are kept on a node that is down
)

type orchestrator struct {
	// sawExtended means that a task has listed earlier targets of a port. Only then can a plain one make others outdated.
	sawExtended bool

	view   *view
	claims claims.Index
	// Cached progress of updates and jobs, by service ID.
	rollouts map[string]*rollout
	runs     map[string]*jobRun
	// noticed holds when stored times were found to lie in the future, by Unix nanoseconds. See past.
	noticed map[int64]time.Time
}

func (o *orchestrator) changedKeys(c store.Change, dirty func(key)) {
	if len(o.view.blocked) > 0 {
		dirty(key{aspect: aspectBlocked})
	}
	writerKeys(c, dirty)
	switch c.Kind {
	case store.KindTask:
		prev, _ := c.Old.(*api.Task)
		cur, _ := c.New.(*api.Task)
		o.taskKeys(prev, cur, dirty)
		if len(o.rollouts) > 0 && changesRoom(prev, cur) {
			dirty(key{aspect: aspectRoom, id: cmp.Or(cur, prev).GetNodeId()})
		}
	case store.KindService:
		prev, _ := c.Old.(*api.Service)
		cur, _ := c.New.(*api.Service)
		if o.view.moving[c.ID()] > 0 {
			dirty(key{aspect: aspectMove, id: c.ID()})
		}
		if prev.GetSpec() != cur.GetSpec() {
			o.allMoveKeys(dirty)
		}
		o.releaseKeys(c.ID(), dirty)
		serviceKeys(prev, cur, func(a aspect) { dirty(key{aspect: a, id: c.ID()}) })
	case store.KindCluster: // its local-data policy decides the stages of a drain
		o.allMoveKeys(dirty)
	case store.KindNode:
		prev, _ := c.Old.(*api.Node)
		cur, _ := c.New.(*api.Node)
		if eligibilityChanged(prev, cur) || silent(prev) && !silent(cur) {
			dirty(key{aspect: aspectNode, id: c.ID()})
			o.allReleaseKeys(dirty)
		}
	case store.KindResource:
		cur, _ := c.New.(*api.Resource)
		if j := state.JobScheduleOf(cur); j != nil {
			dirty(key{aspect: aspectSize, id: j.ServiceId})
		}
		if id, ok := completion.AbandonedJob(cur); ok {
			dirty(key{aspect: aspectSize, id: id})
		}
		if _, ok := state.VolumeClaimOf(cur); ok { // see dataProblem
			for _, id := range slices.Sorted(maps.Keys(o.rollouts)) {
				dirty(key{aspect: aspectUpdate, id: id})
			}
		}
	case store.KindSecret, store.KindConfig, store.KindNetwork:
		if c.Old == nil || c.New == nil { // specOfRun depends on whether it exists
			for _, id := range slices.Sorted(maps.Keys(o.runs)) {
				dirty(key{aspect: aspectSize, id: id})
			}
		}
		if c.New == nil { // see staleStandby
			dirty(key{aspect: aspectKept})
		}
	case store.KindVolume:
		prev, _ := c.Old.(*api.Volume)
		cur, _ := c.New.(*api.Volume)
		volumeKeys(prev, cur, dirty)
	}
}

func serviceKeys(prev, cur *api.Service, dirty func(aspect)) {
	if prev.GetSpec() != cur.GetSpec() || prev.GetJobStatus() != cur.GetJobStatus() {
		dirty(aspectSize)
		if prev != nil && cur != nil {
			dirty(aspectSpec)
			dirty(aspectUpdate)
		}
	}
	if constraintsChanged(prev, cur) || disconnectRulesChanged(prev, cur) {
		dirty(aspectPlacement)
	}
	if prev.GetUpdateStatus() != cur.GetUpdateStatus() {
		dirty(aspectSpec)
		dirty(aspectUpdate)
	}
}

// taskKeys marks the keys affected by a task change. It ignores the most frequent changes: creation
// with desired state RUNNING, and transitions below RUNNING.
func (o *orchestrator) taskKeys(prev, cur *api.Task, dirty func(key)) {
	t := cur
	if t == nil {
		t = prev
	}
	service := t.GetServiceId()
	if service == "" {
		return
	}
	o.sawExtended = o.sawExtended || announcesPorts(cur)
	if announcesPorts(cur) && !announcesPorts(prev) || o.sawExtended && servesPorts(cur) && !servesPorts(prev) {
		dirty(key{aspect: aspectPorts}) // before the update, which must not complete without those tasks
	}
	o.moveKeys(service, prev, cur, dirty) // early, so that moves precede the next step of an update
	o.releaseKeys(service, dirty)
	if r := o.rollouts[service]; r != nil {
		r.stale[o.view.slotOf(t)] = true
		if prev == nil || unplaceable(prev) != unplaceable(cur) || prev.GetAnnotations() != cur.GetAnnotations() {
			dirty(key{aspect: aspectUpdate, id: service})
		}
	}
	created, removed := prev == nil, cur == nil
	at := key{aspect: aspectSlot, id: service, slot: o.view.slotOf(t)}
	switch {
	case created:
		if startIsDeferred(t) {
			dirty(at)
		}
	case removed, prev.GetDesiredState() != cur.GetDesiredState(), ended(prev) != ended(cur):
		dirty(at)
		if occupies(prev) && (removed || !occupies(cur)) {
			dirty(key{aspect: aspectSize, id: service})
		}
		if removed && endingOf(nil, prev).kind == endRejected {
			dirty(key{aspect: aspectSpec, id: service}) // see refusedAttempt
		}
		dirty(key{aspect: aspectUpdate, id: service})
	case ended(cur) && prev.GetAnnotations() != cur.GetAnnotations():
		dirty(at) // its container may no longer block the slot, or was restarted
	case startIsDeferred(cur) && assigned(cur) && !assigned(prev):
		dirty(at) // a standby has found a node
	case fit.Staged(cur) && cur.GetStatus().GetState() == api.TaskState_READY:
		dirty(at) // its predecessor may stop
	case ready(cur) && !ready(prev):
		if o.view.of(service).count(t.GetSlot()).all > 1 {
			dirty(at) // a start-first handover may be due
		}
		dirty(key{aspect: aspectUpdate, id: service})
	case stranded(cur), blocksHandover(prev, cur), keepsPredecessor(prev) && !keepsPredecessor(cur):
		dirty(at)
	}
}

// eligibilityChanged reports whether a node change can affect which tasks may run on it.
func eligibilityChanged(prev, cur *api.Node) bool {
	return prev == nil || cur == nil || lost(prev) != lost(cur) || prev.GetSpec() != cur.GetSpec() || prev.GetRole() != cur.GetRole() ||
		prev.GetDescription() != cur.GetDescription() || prev.GetStatus().GetAddr() != cur.GetStatus().GetAddr()
}

func (o *orchestrator) allKeys(s *store.Snapshot, dirty func(key)) {
	clear(o.rollouts)
	clear(o.runs)
	clear(o.noticed)
	o.sawExtended = false
	for t := range s.Tasks.All() {
		if announcesPorts(t) {
			o.sawExtended = true
			dirty(key{aspect: aspectPorts})
			break
		}
	}
	for svc := range s.Services.All() {
		dirty(key{aspect: aspectSize, id: svc.GetId()})
		dirty(key{aspect: aspectUpdate, id: svc.GetId()})
	}
	for _, service := range slices.Sorted(maps.Keys(o.view.services)) {
		if _, ok := s.Services.Get(service); !ok {
			dirty(key{aspect: aspectSize, id: service}) // remove its leftover tasks
		}
	}
	recordKeys(s, dirty)
	for n := range s.Nodes.All() {
		if len(o.excess(s, n)) > 0 {
			dirty(key{aspect: aspectNode, id: n.GetId()})
		}
	}
	o.allMoveKeys(dirty)
	o.allReleaseKeys(dirty)
	alone := o.alone(s)
	for t := range s.Tasks.All() {
		if svc, _ := s.Services.Get(t.GetServiceId()); svc != nil && !model.Job(svc.GetSpec()) && (!alone(t) || !o.settled(s, t)) {
			dirty(key{aspect: aspectSlot, id: t.GetServiceId(), slot: o.view.slotOf(t)})
			dirty(key{aspect: aspectSpec, id: t.GetServiceId()})
		}
	}
}

// alone returns a predicate that reports whether a task is the only one in its slot, history included.
func (o *orchestrator) alone(s *store.Snapshot) func(*api.Task) bool {
	of := func(t *api.Task) key { return key{id: t.GetServiceId(), slot: o.view.slotOf(t)} }
	onNodes := map[key]int{} // the view counts only numbered slots
	for id := range o.view.global {
		for t := range s.TasksOf(id) {
			onNodes[of(t)]++
		}
	}
	return func(t *api.Task) bool {
		if o.view.global[t.GetServiceId()] {
			return onNodes[of(t)] == 1
		}
		return o.view.of(t.GetServiceId()).count(t.GetSlot()).all == 1
	}
}

// settled reports whether a slot containing only t needs no work. Most slots that a new leader finds
// are settled, and skipping them here keeps the check outside the store lock.
func (o *orchestrator) settled(s *store.Snapshot, t *api.Task) bool {
	started := t.GetDesiredState() == api.TaskState_RUNNING && t.GetNodeId() != "" && !ended(t)
	if !started || state.Outgoing(t) || model.Disconnected(t) || stranded(t) {
		return false
	}
	node, _ := s.Nodes.Get(t.GetNodeId())
	svc, _ := s.Services.Get(t.GetServiceId())
	return o.mayStay(s, node, t) && !drained(node) && !model.Outdated(svc, t, node)
}

func (o *orchestrator) plan(env *loop.Env, s *store.Snapshot, keys []key, out *loop.Plan[key]) {
	p := &planner{orchestrator: o, env: env, s: s, out: out, deadlocks: map[string]func(slotID) bool{}}
	slices.SortStableFunc(keys, func(a, b key) int { return compareBool(b.precedesSlots(), a.precedesSlots()) })
	for i, k := range keys {
		if out.Full() {
			out.Again(keys[i:]...)
			return
		}
		if k.aspect == aspectNode {
			p.node(k)
			continue
		}
		if k.aspect == aspectRoom {
			p.requeueHandovers(k.id)
			continue
		}
		if k.aspect == aspectWriters {
			p.requeueWaitingForWriters(k.id)
			continue
		}
		if k.aspect == aspectBlocked {
			p.requeueBlocked()
			continue
		}
		if k.aspect == aspectKept {
			p.requeueDownNodes()
			continue
		}
		if k.aspect == aspectPorts {
			p.markMissedPorts(k)
			continue
		}
		svc, _ := s.Services.Get(k.id)
		if k.aspect == aspectRelease {
			p.release(svc, k)
			continue
		}
		if k.aspect == aspectSize {
			p.dropUnusedRecord(svc, k)
		}
		if state.StackStopped(svc.GetSpec()) {
			p.keepStopped(svc, k)
			continue
		}
		switch mode := svc.GetSpec().GetMode().(type) {
		case nil:
			if k.aspect == aspectSize {
				p.removeAll(k)
			}
		case *api.ServiceSpec_Replicated:
			p.service(svc, k, mode.Replicated.GetReplicas())
		case *api.ServiceSpec_Global:
			p.service(svc, k, 0)
		default:
			p.job(svc, k)
		}
	}
}

// planner holds the state of one plan call.
type planner struct {
	*orchestrator
	env       *loop.Env
	s         *store.Snapshot
	out       *loop.Plan[key]
	status    *api.TaskStatus              // shared by the tasks that this call creates
	deadlocks map[string]func(slotID) bool // cached results of startFirstDeadlocks, by service ID
	// stackGraphs is nil until a drain needs it. See stacks.
	stackGraphs *depends.Stacks
}

// service reconciles one aspect of a replicated or global service.
func (p *planner) service(svc *api.Service, k key, replicas uint64) {
	global := svc.GetSpec().GetGlobal() != nil
	switch k.aspect {
	case aspectSize:
		if global {
			p.scaleGlobal(svc, k)
		} else {
			p.scale(svc, k, replicas)
		}
	case aspectSpec:
		p.startUpdate(svc)
	case aspectPlacement:
		p.checkPlacement(k.id)
	case aspectUpdate:
		p.update(svc, k)
	case aspectMove:
		p.move(svc, k)
	case aspectSlot:
		if global {
			p.reconcileGlobal(svc, k)
		} else {
			p.reconcile(svc, k)
		}
	}
}

// node evicts the tasks that exceed a node's capacity. It then queues the node's other tasks, which may
// have become ineligible or outdated, and the node's slot of every global service.
func (p *planner) node(k key) {
	n, _ := p.s.Nodes.Get(k.id)
	if !lost(n) {
		for _, t := range p.excess(p.s, n) {
			if p.out.Full() {
				p.out.Again(k)
				return
			}
			p.stop(t, nodeReason(state.StopResources, n))
		}
	}
	for t := range p.s.TasksOn(k.id) {
		service, at := t.GetServiceId(), p.view.slotOf(t)
		if service != "" && !ended(t) {
			p.out.Again(key{aspect: aspectSlot, id: service, slot: at})
		}
		svc, _ := p.s.Services.Get(service)
		if svc != nil && wanted(t) && lost(n) && p.outdated(svc, t) {
			p.out.Again(key{aspect: aspectSpec, id: service}) // the slot of a kept task does not ask for it
		}
		if r := p.rollouts[service]; r != nil {
			r.stale[at] = true
			p.out.Again(key{aspect: aspectUpdate, id: service})
		} else if FailedInEverySlot(svc.GetUpdateStatus()) {
			p.out.Again(key{aspect: aspectUpdate, id: service}) // see noticeRecovery
		}
	}
	for _, id := range slices.Sorted(maps.Keys(p.view.global)) {
		p.out.Again(key{aspect: aspectSlot, id: id, slot: slotID{node: k.id}})
	}
	for _, id := range p.view.movingServices() {
		p.out.Again(key{aspect: aspectMove, id: id})
	}
}
