package scheduler

import (
	"slices"
	"time"

	"skep/api"
	"skep/internal/service/fit"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// view indexes node usage, the distribution of each service and the pending tasks.
type view struct {
	nodes    []*node // by index; nil where one was forgotten
	byID     map[string]*node
	vacant   []int              // free indexes in nodes
	services map[string]*spread // active tasks by service ID, except outgoing ones
	outgoing map[string]*spread // tasks being replaced; they count only for max replicas
	groups   map[groupKey]*group
	classes  map[string]*class
	binpack  map[string]bool // services with the binpack strategy
	volumes

	// Caches.
	pools      map[string]*pool
	anchored   map[string][]*pool
	unanchored []*pool // without an anchor
	idle       []*pool // unused pools, oldest first
	rankings   []*ranking
	layouts    []*layout
	last       *class
	lastTask   *api.Task // the task for which last was computed

	waiting int // classes that fit no node
	parking
	// successors holds the queued staged tasks that fit nowhere, by the node of their predecessor.
	successors parking

	// Collected by Apply and consumed by changedKeys.
	woken   []key
	changed bool // pending reasons may be stale

	failures failureLog
	now      time.Time // of the current plan
}

// Build implements store.View.
func (v *view) Build(s *store.Snapshot) {
	*v = view{
		byID:       map[string]*node{},
		services:   map[string]*spread{},
		outgoing:   map[string]*spread{},
		groups:     map[groupKey]*group{},
		classes:    map[string]*class{},
		binpack:    map[string]bool{},
		pools:      map[string]*pool{},
		anchored:   map[string][]*pool{},
		volumes:    volumes{byID: map[string]*volume{}, bySource: map[string][]*volume{}, waiters: map[string]*waiters{}},
		parking:    newParking(),
		successors: newParking(),
		now:        v.now,
	}
	for svc := range s.Services.All() {
		v.applyService(svc.GetId(), svc)
	}
	for n := range s.Nodes.All() {
		v.applyNode(nil, n)
	}
	for vol := range s.Volumes.All() {
		v.applyVolume(nil, vol)
	}
	for t := range s.Tasks.All() {
		v.applyTask(nil, t)
	}
}

// Apply implements store.View.
func (v *view) Apply(c store.Change) {
	switch c.Kind {
	case store.KindTask:
		prev, _ := c.Old.(*api.Task)
		cur, _ := c.New.(*api.Task)
		v.applyTask(prev, cur)
	case store.KindNode:
		prev, _ := c.Old.(*api.Node)
		cur, _ := c.New.(*api.Node)
		v.applyNode(prev, cur)
	case store.KindService:
		cur, _ := c.New.(*api.Service)
		v.applyService(c.ID(), cur)
	case store.KindVolume:
		prev, _ := c.Old.(*api.Volume)
		cur, _ := c.New.(*api.Volume)
		v.applyVolume(prev, cur)
	}
}

func (v *view) applyService(id string, cur *api.Service) {
	if model.Packs(cur) {
		v.binpack[id] = true
	} else {
		delete(v.binpack, id)
	}
}

func (v *view) applyNode(prev, cur *api.Node) {
	id := cur.GetId()
	if cur == nil {
		id = prev.GetId()
	}
	n := v.node(id)
	n.setObject(cur)
	v.linkPartner(n)
	v.updatePools(n)
	v.relocate(n)
	v.nodeChanged(n, true)
	if model.NodeLost(prev) != model.NodeLost(cur) {
		v.wakeWaiters(n.sources())
	}
	v.forgetIfUnreferenced(n)
}

// linkPartner updates the link between n and the other half of its pair.
func (v *view) linkPartner(n *node) {
	if old := n.partner; old != nil {
		n.setPartner(nil)
		old.setPartner(nil)
		v.nodeChanged(old, true)
	}
	if m := pair.MachineOf(v.nodeObject, n.object); m.Paired() {
		engine, swarmd := v.byID[m.Engine.GetId()], v.byID[m.Swarmd.GetId()]
		engine.setPartner(swarmd)
		swarmd.setPartner(engine)
	}
}

// nodeObject implements pair.Lookup.
func (v *view) nodeObject(id string) (*api.Node, bool) {
	if n, ok := v.byID[id]; ok {
		return n.object, true
	}
	return nil, false
}

func (v *view) applyTask(prev, cur *api.Task) {
	if cur != nil && failed(cur) && (prev == nil || !failed(prev)) {
		v.failures.record(cur)
		if n, ok := v.byID[cur.GetNodeId()]; ok {
			for _, b := range v.rankings {
				b.flag(v, n)
			}
		}
	}
	if prev == nil || cur == nil || !sameUsage(prev, cur) {
		v.updateUsage(prev, cur)
	}
	queued, queues := prev != nil && pending(prev), cur != nil && pending(cur)
	if queued && queues && samePlacement(prev, cur) {
		v.markExplained(cur)
		return
	}
	if queued {
		v.unreserve(prev.GetId())
		delete(v.inquiries, prev.GetId())
		v.unqueue(prev)
	}
	if queues {
		v.enqueue(cur)
	}
}

// updateUsage replaces the usage of prev with that of cur.
func (v *view) updateUsage(prev, cur *api.Task) {
	from, to := v.addUsage(prev, -1), v.addUsage(cur, 1)
	if from != nil {
		v.nodeChanged(from, true)
		v.forgetIfUnreferenced(from)
	}
	if to != nil && to != from {
		v.nodeChanged(to, false)
	}
}

// addUsage adds or subtracts the usage of t. It returns the node, or nil if t holds nothing.
func (v *view) addUsage(t *api.Task, sign int32) *node {
	if t == nil || !holds(t) {
		return nil
	}
	n := v.node(t.GetNodeId())
	n.account(t, sign)
	v.useVolumes(t, n, int(sign))
	v.countReplica(t, n, sign)
	return n
}

// countReplica adds t to the spread of its service, or subtracts it.
func (v *view) countReplica(t *api.Task, n *node, sign int32) {
	if id := t.GetServiceId(); id != "" && active(t) {
		spreads := v.services
		if leaving(t) {
			spreads = v.outgoing
		}
		s, ok := spreads[id]
		if !ok {
			s = &spread{}
			spreads[id] = s
		}
		if s.add(n, sign); s.empty() {
			delete(spreads, id)
		}
	}
}

// node returns the entry for a node ID, creating it if necessary.
func (v *view) node(id string) *node {
	if n, ok := v.byID[id]; ok {
		return n
	}
	n := &node{id: id, index: len(v.nodes)}
	if last := len(v.vacant) - 1; last >= 0 {
		n.index, v.vacant = v.vacant[last], v.vacant[:last]
		v.nodes[n.index] = n
	} else {
		v.nodes = append(v.nodes, n)
	}
	v.byID[id] = n
	return n
}

func (v *view) forgetIfUnreferenced(n *node) {
	if n.unreferenced() {
		for _, b := range v.rankings {
			b.flagged = slices.DeleteFunc(b.flagged, func(o *node) bool { return o == n })
			if b.affectedBy(n) {
				b.changed(n)
				b.fix(v, n)
			}
		}
		delete(v.byID, n.id)
		v.nodes[n.index] = nil
		v.vacant = append(v.vacant, n.index)
	}
}

// nodeChanged marks n stale in the rankings. If mayFit is set, n may have gained capacity, and the
// tasks that could use it are woken.
func (v *view) nodeChanged(n *node, mayFit bool) {
	v.invalidate(n, mayFit)
	if n.partner != nil {
		v.invalidate(n.partner, mayFit)
	}
}

func (v *view) rerank(n *node) {
	for _, b := range v.rankings {
		if b.affectedBy(n) {
			b.changed(n)
		}
	}
}

func (v *view) invalidate(n *node, mayFit bool) {
	v.changed = true
	v.rerank(n)
	if v.byHome[n.id] != nil || v.successors.byHome[n.id] != nil {
		v.woken = append(v.woken, homeKey(n.id))
	}
	if !mayFit {
		return
	}
	if n.pinned.len() > 0 {
		for _, id := range n.pinned.all(n.pinned.len()) {
			v.woken = append(v.woken, key{task: id})
		}
	}
	for _, p := range n.pools {
		if len(p.waiting) == 0 || !n.HasResources(&fit.Needs{CPU: p.minCPU, Memory: p.minMem}) {
			continue
		}
		for _, c := range slices.Backward(p.waiting) {
			if v.fits(c.req, n) {
				v.stopWaiting(c)
				v.woken = append(v.woken, key{class: c.key})
			}
		}
	}
}

// fits reports whether n meets the load-dependent requirements of d.
func (v *view) fits(d *requirements, n *node) bool {
	return n.HasResources(&d.Needs) && n.HasPorts(&d.Needs) && v.belowMaxReplicas(d, n) && v.hasVolumes(d, n)
}

func (v *view) belowMaxReplicas(d *requirements, n *node) bool {
	return d.perNode == 0 || // saves the look-ups
		fit.BelowLimit(uint64(v.services[d.service].on(n)+v.outgoing[d.service].on(n))-n.Doubled(d.service), d.perNode)
}

// enqueue adds a pending task to its group or, if preassigned, to its node's queue.
func (v *view) enqueue(t *api.Task) {
	if t.GetNodeId() != "" {
		v.node(t.GetNodeId()).pinned.push(t.GetId())
		v.woken = append(v.woken, key{task: t.GetId()})
		v.addWaiter(model.VolumeMounts(t.GetSpec()), nil, t.GetId())
		return
	}
	if steered(t) {
		v.woken = append(v.woken, key{data: dataKey{op: steerTask, id: t.GetId()}})
	}
	k := groupOf(t)
	g, ok := v.groups[k]
	if !ok {
		g = &group{key: k, class: v.classFor(t), levels: model.Levels(t.GetSpec().GetPlacement())}
		g.pos = g.class.groups.PushBack(g)
		v.groups[k] = g
	}
	c := g.class
	g.tasks.push(t.GetId())
	c.tasks++
	v.woken = append(v.woken, key{class: c.key})
	if t.GetStatus().GetErr() == "" {
		c.unexplained.push(t.GetId())
	}
}

// markExplained records that t has a pending reason, if it does.
func (v *view) markExplained(t *api.Task) {
	if g, ok := v.groups[groupOf(t)]; ok && t.GetNodeId() == "" && t.GetStatus().GetErr() != "" {
		g.class.unexplained.remove(t.GetId())
	}
}

func (v *view) unqueue(t *api.Task) {
	if t.GetNodeId() != "" {
		n := v.node(t.GetNodeId())
		n.pinned.remove(t.GetId())
		v.removeWaiter(model.VolumeMounts(t.GetSpec()), nil, t.GetId())
		v.forgetIfUnreferenced(n)
		return
	}
	v.successors.unpark(t.GetId())
	g, ok := v.groups[groupOf(t)]
	if v.unpark(t.GetId()) || !ok {
		return
	}
	c := g.class
	g.tasks.remove(t.GetId())
	c.unexplained.remove(t.GetId())
	c.tasks--
	if g.tasks.len() > 0 {
		return
	}
	delete(v.groups, g.key)
	c.groups.Remove(g.pos)
	if c.tasks > 0 {
		return
	}
	v.stopWaiting(c)
	delete(v.classes, c.key)
	v.removeWaiter(c.req.volumes, c, "")
	if v.last == c {
		v.last, v.lastTask = nil, nil
	}
	v.release(c.pool)
}

// classFor returns the class of t, creating it if necessary.
func (v *view) classFor(t *api.Task) *class {
	if v.last != nil && v.last.req.service == "" && sameRequirements(v.lastTask, t) {
		return v.last
	}
	d := requirementsOf(t)
	p := v.pool(d)
	k := d.classKey(p.key)
	c, ok := v.classes[k]
	if !ok {
		c = &class{key: k, req: d, pool: p}
		v.classes[k] = c
		p.classes++
		v.addWaiter(d.volumes, c, "")
	}
	v.last, v.lastTask = c, t
	return c
}
