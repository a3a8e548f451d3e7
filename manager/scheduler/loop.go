package scheduler

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/project/keptfiles"
	"skep/model"
	"skep/store"
	"skep/store/loop"
)

// Loop returns the scheduler loop. It must not be shared between runners.
func Loop() loop.Any {
	s := &scheduler{view: &view{}}
	return loop.Loop[key]{
		Name:  "scheduler",
		Keys:  s.changedKeys,
		All:   s.allKeys,
		Views: []store.View{s.view, &s.claims},
		Plan:  s.plan,
	}
}

// key is a unit of scheduling work. The fields that are set select the operation:
//
//   - class: schedule the tasks of the class
//   - class and explain: write their pending reason
//   - task: check a preassigned task
//   - none: start a review of all pending reasons
//   - explain alone: continue that review
//   - data: see dataOp
type key struct {
	class   string
	explain bool
	task    string
	data    dataKey
}

type scheduler struct {
	*view
	claims     claims.Index
	files      deployFiles
	reviewed   time.Time     // start of the last review
	pause      time.Duration // minimum time until the next review
	unreviewed []string      // classes left in the current review
}

// changedKeys marks the keys that the view collected while applying the change.
func (s *scheduler) changedKeys(c store.Change, dirty func(key)) {
	s.dataKeys(c, dirty)
	machineKeys(c, dirty)
	restoredImageKeys(c, dirty)
	for _, k := range s.woken {
		dirty(k)
	}
	s.woken = s.woken[:0]
	if s.changed && s.waiting > 0 {
		dirty(key{})
	}
	s.changed = false
}

func (s *scheduler) allKeys(snap *store.Snapshot, dirty func(key)) {
	s.unclaimedKeys(snap, dirty)
	s.unrecordedKeys(snap, dirty)
	dirty(settleImagesKey())
	for _, k := range s.woken { // after Build, these cover every pending task
		dirty(k)
	}
	s.woken, s.changed, s.unreviewed = nil, false, nil
}

func (s *scheduler) plan(env *loop.Env, snap *store.Snapshot, keys []key, out *loop.Plan[key]) {
	s.begin(env.Now)
	p := &planner{scheduler: s, env: env, s: snap, out: out}
	sortDataFirst(keys)
	for i, k := range keys {
		if out.Full() || p.examined >= maxExamined {
			out.Again(keys[i:]...)
			return
		}
		switch {
		case k.data.op != noDataOp:
			p.planData(k)
		case k.task != "":
			p.confirm(k)
		case k.class == "" && k.explain:
			p.continueReview(k)
		case k.class == "":
			p.review(k)
		case k.explain:
			p.writeReasons(k)
		default:
			p.schedule(k)
		}
	}
}

// begin sets the time of a plan call and expires old failures.
func (v *view) begin(now time.Time) {
	v.now = now
	v.failures.prune(now)
	for _, b := range v.rankings {
		flagged := b.flagged
		b.flagged = nil
		for _, n := range flagged {
			b.changed(n)
			b.flag(v, n)
		}
	}
}

// planner holds the state of one plan call.
type planner struct {
	*scheduler
	env      *loop.Env
	s        *store.Snapshot
	out      *loop.Plan[key]
	assigned *api.TaskStatus // shared by the tasks of this call
	examined int             // nodes examined for pending reasons
	// requested holds the reports that this call has asked for, by node ID.
	requested map[string]uint64
}

// maxExamined is a soft limit on planner.examined, because planning holds the store lock.
const maxExamined = 10_000

// schedule assigns the tasks of a class until none is left or no node fits.
func (p *planner) schedule(k key) {
	c, ok := p.classes[k.class]
	if !ok {
		return
	}
	for c.tasks > 0 && !c.waiting {
		if p.out.Full() {
			p.out.Again(k)
			return
		}
		g := c.first()
		id := g.tasks.first()
		if p.steer(id) { // another task may have claimed its volume since it was last steered
			if g.tasks.first() == id {
				p.out.Again(k) // the write was skipped
				return
			}
			continue
		}
		t, ok := p.s.Tasks.Get(id)
		n := p.pick(c, g)
		if !ok || n == nil {
			p.wait(c)
			break
		}
		if p.assign(c.req, t, n); g.tasks.first() == id {
			p.out.Again(k) // the write was skipped; the runner reports why
			return
		}
	}
	if c.waiting {
		if c.unexplained.len() < c.tasks {
			p.out.Again(key{}) // older pending reasons may be stale
		}
		p.explainNew(k, c)
	}
}

// pick returns the best node for the next task of a group, or nil if none fits. A small group rarely
// needs its own ranking: the best node is the least loaded one that has no task of the service.
func (v *view) pick(c *class, g *group) *node {
	o := order{levels: g.levels, binpack: v.binpack[g.key.service]}
	if b := v.cachedRanking(c.pool, c.key, g.key, o); b != nil {
		n := b.first(v)
		if n == nil || v.hasVolumes(c.req, n) {
			return n
		}
		v.drop(b) // its volumes were taken since it was built
	}
	few := c.pool.size / 2
	if len(o.levels) > 0 {
		few = scanLimit // each scan reads the labels of all nodes running the service
	}
	if g.tasks.len() <= few {
		unused := v.services[g.key.service].unused(o)
		n := v.poolRanking(c.pool, order{binpack: o.binpack}).scan(v, scanLimit, func(n *node) bool {
			return unused(n) && v.fits(c.req, n) && v.failures.count(g.key, n.id, v.now) < failureThreshold
		})
		if n != nil {
			return n
		}
	}
	return v.groupRanking(c, g.key, o).first(v)
}

// assign assigns t to n. The caller has checked that it fits.
func (p *planner) assign(d *requirements, t *api.Task, n *node) {
	t = model.Shallow(t)
	t.NodeId = n.id
	t.Volumes, _ = p.chooseVolumes(d, n)
	t.AssignedGenericResources = p.pickGeneric(t, d, n)
	if p.assigned == nil {
		p.assigned = &api.TaskStatus{
			State:     api.TaskState_ASSIGNED,
			Timestamp: timestamppb.New(p.env.Now),
			Message:   "scheduler assigned task to node",
		}
	}
	t.Status = p.assigned
	p.markFirstStart(t)
	p.name(t, n)
	keptfiles.Assign(p.s, t)
	p.out.Update(t)
	p.publish(t)
	p.claim(t)
	p.recordFirstMachine(t)
}

// confirm assigns a preassigned task if its node is feasible.
func (p *planner) confirm(k key) {
	t, ok := p.s.Tasks.Get(k.task)
	if !ok || !pending(t) || t.GetNodeId() == "" {
		return
	}
	if reason := p.dataObstacle(t); reason != "" {
		p.writeReason(t, reason)
		p.out.WakeAt(k, p.env.Now.Add(time.Second))
		return
	}
	n, d := p.node(t.GetNodeId()), requirementsOf(t)
	if n.object == nil || !d.eligible(n.object) || !p.hasRoom(t, d, n) {
		p.writeReason(t, p.explain(d, []*node{n}))
		return
	}
	next := model.Shallow(t)
	next.Volumes, _ = p.chooseVolumes(d, n)
	next.AssignedGenericResources = p.pickGeneric(t, d, n)
	p.name(next, n)
	keptfiles.Assign(p.s, next)
	next.Status = &api.TaskStatus{
		State:     api.TaskState_ASSIGNED,
		Timestamp: timestamppb.New(p.env.Now),
		Message:   "scheduler confirmed task can run on preassigned node",
	}
	p.out.Update(next)
	p.publish(next)
	p.claim(next)
}
