package scheduler

import (
	"slices"

	"skep/api"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/model"
)

// A staged task is placed as if its predecessor had already stopped, because it starts only after that.
// Until then its node only prepares it, which takes no CPU, memory or host port.

// needsPredecessorsRoom reports whether t is staged, and its predecessor could keep it off a node.
func needsPredecessorsRoom(t *api.Task) bool {
	if !fit.Staged(t) {
		return false
	}
	needs := fit.NeedsOf(t.GetSpec(), t.GetEndpoint().GetPorts())
	return needs.Competes() || t.GetSpec().GetPlacement().GetMaxReplicas() > 0
}

// predecessor returns the task whose room t may take, or nil.
func (p *planner) predecessor(t *api.Task) *api.Task {
	if !needsPredecessorsRoom(t) {
		return nil
	}
	if old, ok := p.s.Tasks.Get(state.StagedFor(t)); ok && holds(old) && state.StopsFirst(old) {
		return old
	}
	return nil
}

// setAside leaves the predecessor of t, if any, out of the load of its node until restore is called.
// Nothing may be written in between. The predecessor keeps its cluster volumes.
func (p *planner) setAside(t *api.Task) (restore func()) {
	old := p.predecessor(t)
	if old == nil {
		return func() {}
	}
	count := func(sign int32) {
		n := p.node(old.GetNodeId())
		n.account(old, sign)
		p.countReplica(old, n, sign)
		p.rerank(n)
		if n.partner != nil {
			p.rerank(n.partner)
		}
	}
	count(-1)
	return func() { count(1) }
}

// hasRoom reports whether n meets the load-dependent requirements d of t once its predecessor has stopped.
func (p *planner) hasRoom(t *api.Task, d *requirements, n *node) bool {
	defer p.setAside(t)()
	return p.fits(d, n)
}

// pickGeneric selects the generic resources of t on n. They may be those of its predecessor.
func (p *planner) pickGeneric(t *api.Task, d *requirements, n *node) []*api.GenericResource {
	if len(d.Generic) == 0 {
		return nil
	}
	defer p.setAside(t)()
	return n.PickGeneric(d.Generic)
}

// placeStaged assigns the queued task t if it has a predecessor and fits a node without it. Its class
// cannot know when that changes, so t also waits for the predecessor's node.
func (p *planner) placeStaged(t *api.Task, d *requirements) bool {
	old := p.predecessor(t)
	if old == nil {
		return false
	}
	g, own := p.groups[groupOf(t)], p.node(old.GetNodeId())
	restore := p.setAside(t)
	n := p.pick(g.class, g)
	if n != nil && own.object != nil && p.ranksTooEmpty(g, n, own) && d.eligible(own.object) && p.fits(d, own) {
		n = own
	}
	restore()
	if n == nil {
		if _, waits := p.successors.parked[t.GetId()]; !waits {
			p.successors.park(t.GetId(), own.id)
		}
		return false
	}
	p.assign(d, t, n)
	return true
}

// ranksTooEmpty reports whether another slot of g is being replaced on n or, if a spread preference separates
// n from own, on any node on the side of n. The ranking does not count the tasks of such slots.
func (p *planner) ranksTooEmpty(g *group, n, own *node) bool {
	outgoing := p.outgoing[g.key.service]
	differ := func(a, b *node) func(model.Level) bool {
		return func(level model.Level) bool { return level.Value(a.object) != level.Value(b.object) }
	}
	depth := slices.IndexFunc(g.levels, differ(n, own))
	if depth < 0 {
		return outgoing.on(n) > 0
	}
	found := false
	outgoing.each(func(o *node, _ int32) {
		found = found || o.object != nil && !slices.ContainsFunc(g.levels[:depth+1], differ(n, o))
	})
	return found
}
