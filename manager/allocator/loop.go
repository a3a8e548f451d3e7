package allocator

import (
	"maps"
	"slices"

	"skep/api"
	"skep/internal/network/ingress"
	"skep/model"
	"skep/store"
	"skep/store/loop"
)

// Loop returns the allocator loop. It must not be shared between runners.
func Loop() loop.Any {
	a := &allocator{held: &allocations{}}
	return loop.Loop[key]{
		Name:  "allocator",
		Keys:  a.changedKeys,
		All:   a.allKeys,
		Views: []store.View{a.held, &a.entries},
		Plan:  a.plan,
	}
}

type allocator struct {
	held    *allocations
	entries ingress.Held
	// waiting holds the objects whose allocation failed. A new leader rebuilds it by retrying them all.
	waiting waiting
}

// key identifies a service, task or node to allocate, or a wait queue to retry.
type key struct {
	kind store.Kind // zero for a wait queue
	id   string
	// tasks requests a retry of the service's unallocated tasks as well.
	tasks bool
}

func (a *allocator) changedKeys(c store.Change, dirty func(key)) {
	if len(a.waiting.at) > 0 && !allocationsUnchanged(c) {
		for held := range allocationsOf(c.Old) {
			if refCount(c.New, held) == 0 {
				a.released(held, dirty)
			}
		}
	}
	switch c.Kind {
	case store.KindTask:
		prev, _ := c.Old.(*api.Task)
		cur, _ := c.New.(*api.Task)
		a.taskKeys(prev, cur, dirty)
	case store.KindService:
		prev, _ := c.Old.(*api.Service)
		cur, _ := c.New.(*api.Service)
		if cur == nil {
			a.waiting.drop(key{kind: store.KindService, id: prev.GetId()})
		} else if prev.GetSpec() != cur.GetSpec() {
			dirty(key{kind: store.KindService, id: cur.GetId(), tasks: true})
		}
	case store.KindNode:
		prev, _ := c.Old.(*api.Node)
		cur, _ := c.New.(*api.Node)
		if cur == nil {
			a.waiting.drop(key{kind: store.KindNode, id: prev.GetId()})
		} else if model.BuildsOverlays(prev) != model.BuildsOverlays(cur) {
			dirty(key{kind: store.KindNode, id: cur.GetId()})
		}
	case store.KindNetwork:
		prev, _ := c.Old.(*api.Network)
		cur, _ := c.New.(*api.Network)
		a.networkKeys(prev, cur, dirty)
	}
}

func (a *allocator) taskKeys(prev, cur *api.Task, dirty func(key)) {
	switch {
	case cur == nil || !needsAllocation(cur):
		a.waiting.drop(key{kind: store.KindTask, id: prev.GetId()})
	case prev == nil || prev.GetSpec() != cur.GetSpec():
		dirty(key{kind: store.KindTask, id: cur.GetId()})
	}
	if needsOnlyName(cur) && !needsOnlyName(prev) {
		dirty(key{kind: store.KindTask, id: cur.GetId()})
	}
	if len(prev.GetNetworks())+len(cur.GetNetworks()) == 0 || attachedNode(prev) == attachedNode(cur) {
		return
	}
	for _, node := range []string{attachedNode(prev), attachedNode(cur)} {
		if node != "" {
			dirty(key{kind: store.KindNode, id: node})
		}
	}
}

// networkKeys wakes the objects waiting on a network that was created or removed. A change of the
// ingress network affects every node.
func (a *allocator) networkKeys(prev, cur *api.Network, dirty func(key)) {
	if prev != nil && cur != nil {
		return
	}
	n := cur
	if n == nil {
		n = prev
	}
	for _, node := range slices.Sorted(maps.Keys(a.held.nodeTasks)) {
		if a.held.nodeTasks[node][n.GetId()] > 0 {
			dirty(key{kind: store.KindNode, id: node})
		}
	}
	for _, queue := range []string{networkQueue(n.GetId()), networkQueue(n.GetSpec().GetAnnotations().GetName()), anyAddressQueue(n.GetId())} {
		if a.waiting.has(queue) {
			dirty(key{id: queue})
		}
	}
	if model.IsIngress(n.GetSpec()) {
		dirty(key{id: ingressQueue})
	}
}

// released wakes the objects waiting for t.
func (a *allocator) released(t allocationKey, dirty func(key)) {
	for _, queue := range t.waitKeys() {
		if a.waiting.has(queue) {
			dirty(key{id: queue})
		}
	}
}

func (a *allocator) allKeys(s *store.Snapshot, dirty func(key)) {
	a.waiting = waiting{}
	for svc := range s.Services.All() {
		dirty(key{kind: store.KindService, id: svc.GetId()})
	}
	for n := range s.Nodes.All() {
		dirty(key{kind: store.KindNode, id: n.GetId()})
	}
	for t := range s.Tasks.All() {
		if needsAllocation(t) || needsOnlyName(t) {
			dirty(key{kind: store.KindTask, id: t.GetId()})
		}
	}
}

// needsAllocation reports whether t is new and still meant to run.
func needsAllocation(t *api.Task) bool {
	return t.GetStatus().GetState() < api.TaskState_PENDING && t.GetDesiredState() <= api.TaskState_COMPLETE
}

// needsOnlyName reports whether t was stopped before it was allocated, and stays in its slot's history.
func needsOnlyName(t *api.Task) bool {
	return t.GetDesiredState() == api.TaskState_SHUTDOWN && t.GetServiceId() != "" && t.GetServiceAnnotations() == nil
}

func (a *allocator) plan(env *loop.Env, s *store.Snapshot, keys []key, out *loop.Plan[key]) {
	p := &planner{allocator: a, env: env, s: s, out: out}
	for i, k := range keys {
		if out.Full() {
			out.Again(keys[i:]...)
			return
		}
		p.planKey(k)
	}
}

// planner holds the state of one plan call.
type planner struct {
	*allocator
	env     *loop.Env
	s       *store.Snapshot
	out     *loop.Plan[key]
	pending *api.TaskStatus // shared by the tasks of this call
	// The last result of allocateService.
	service        *api.Service
	serviceBlocker *blocker
	// The endpoint that the last allocated task was given, and that of its service.
	given, plain *api.Endpoint
}

func (p *planner) planKey(k key) {
	var blocked *blocker
	switch k.kind {
	case store.KindService:
		blocked = p.planService(k)
		k.tasks = false
	case store.KindTask:
		blocked = p.planTask(k.id)
	case store.KindNode:
		p.waiting.put(k, p.planNode(k.id)...)
		return
	default:
		p.retryQueue(k.id)
		return
	}
	if blocked == nil {
		p.waiting.drop(k)
	} else {
		p.waiting.put(k, blocked)
	}
}

// retryQueue retries the objects in a wait queue in order, until one is still blocked.
func (p *planner) retryQueue(queue string) {
	if queue == ingressQueue {
		for n := range p.s.Nodes.All() {
			p.out.Again(key{kind: store.KindNode, id: n.GetId()})
		}
	}
	for k, ok := p.waiting.first(queue); ok; k, ok = p.waiting.first(queue) {
		if p.out.Full() {
			p.out.Again(key{id: queue})
			return
		}
		p.planKey(k)
		if next, _ := p.waiting.first(queue); next == k {
			return
		}
	}
}
