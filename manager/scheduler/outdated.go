package scheduler

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/internal/data/claims"
)

// avoidOutdated changes r if it could lead t to an outdated copy of another slot's data. The task then goes to the
// least loaded node on which it has that volume to itself, or waits.
func (p *planner) avoidOutdated(t *api.Task, d *requirements, r route) route {
	copies := p.claims.OutdatedFor(p.s, t)
	possible := func(n *node) bool {
		return n != nil && n.object != nil && (r.to == nil || r.to == n) && d.eligible(n.object) && p.hasRoom(t, d, n)
	}
	i := slices.IndexFunc(copies, func(h claims.Copy) bool { return possible(p.byID[h.NodeID()]) })
	if i < 0 {
		return r
	}
	var best *node
	for _, n := range p.nodes {
		taken := func(h claims.Copy) bool {
			return h.NodeID() == n.id || p.claims.ClaimedOn(p.s, h.Claim.Source, n.object)
		}
		if possible(n) && !slices.ContainsFunc(copies, taken) && (best == nil || n.active < best.active) {
			best = n
		}
	}
	if best == nil {
		return route{waitFor: copies[i].NodeID(), reason: claims.WhyAvoided(copies[i])}
	}
	return route{to: best}
}

// dataObstacle returns why the preassigned task t must not start on its node, or "".
func (p *planner) dataObstacle(t *api.Task) string {
	if !claims.MayHaveLocalData(t.GetSpec()) {
		return ""
	}
	for _, h := range p.claims.OutdatedFor(p.s, t) {
		if h.NodeID() == t.GetNodeId() {
			return claims.WhyAvoided(h)
		}
	}
	if writer := p.earlierWriter(t, route{to: p.node(t.GetNodeId())}); writer != nil {
		return writer.String()
	}
	return cmp.Or(p.claims.AwaitedChange(p.s, t), p.claims.AwaitedImageUses(p.s, t))
}
