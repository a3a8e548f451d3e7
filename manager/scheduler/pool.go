package scheduler

import (
	"math"
	"slices"

	"skep/model"
)

// pool is the set of nodes that meet some load-independent requirements.
type pool struct {
	key     string
	req     *requirements // from any of its classes; only the load-independent part applies
	anchor  string
	member  []bool // by node index
	size    int
	classes int // number of classes using the pool
	waiting []*class
	// Lower bounds on the reservations of the waiting classes.
	minCPU, minMem int64
}

// idlePools is the number of unused pools kept for reuse.
const idlePools = 32

func (p *pool) has(n *node) bool { return n.index < len(p.member) && p.member[n.index] }

func (p *pool) set(n *node, member bool) {
	for len(p.member) <= n.index {
		p.member = append(p.member, false)
	}
	p.member[n.index] = member
	if member {
		p.size++
		n.pools = append(n.pools, p)
	} else {
		p.size--
		n.pools = slices.DeleteFunc(n.pools, func(o *pool) bool { return o == p })
	}
}

// wait parks c until a node of its pool may fit it.
func (v *view) wait(c *class) {
	if c.waiting {
		return
	}
	p := c.pool
	v.waiting++
	if len(p.waiting) == 0 {
		p.minCPU, p.minMem = math.MaxInt64, math.MaxInt64
	}
	p.minCPU, p.minMem = min(p.minCPU, c.req.CPU), min(p.minMem, c.req.Memory)
	c.waiting, c.pos = true, len(p.waiting)
	p.waiting = append(p.waiting, c)
}

// stopWaiting makes c schedulable again.
func (v *view) stopWaiting(c *class) {
	if !c.waiting {
		return
	}
	p := c.pool
	v.waiting--
	end := len(p.waiting) - 1
	moved := p.waiting[end]
	p.waiting[c.pos], moved.pos = moved, c.pos
	p.waiting[end] = nil
	p.waiting = p.waiting[:end]
	c.waiting = false
}

// pool returns the pool for d, building it if necessary.
func (v *view) pool(d *requirements) *pool {
	key := d.poolKey()
	if p, ok := v.pools[key]; ok {
		if p.classes == 0 {
			v.idle = slices.DeleteFunc(v.idle, func(o *pool) bool { return o == p })
		}
		return p
	}
	p := &pool{key: key, req: d}
	v.pools[key] = p
	if anchor, ok := d.anchor(); ok {
		p.anchor = anchor
		v.anchored[anchor] = append(v.anchored[anchor], p)
	} else {
		v.unanchored = append(v.unanchored, p)
	}
	for _, n := range v.nodes {
		if n != nil && n.object != nil && d.eligible(n.object) {
			p.set(n, true)
		}
	}
	return p
}

// release drops one class's reference to p.
func (v *view) release(p *pool) {
	if p.classes--; p.classes > 0 {
		return
	}
	v.idle = append(v.idle, p)
	if len(v.idle) > idlePools {
		v.forget(v.idle[0])
		v.idle = slices.Delete(v.idle, 0, 1)
	}
}

func (v *view) forget(p *pool) {
	isP := func(o *pool) bool { return o == p }
	for _, n := range v.nodes {
		if n != nil && p.has(n) {
			p.set(n, false)
		}
	}
	delete(v.pools, p.key)
	v.unanchored = slices.DeleteFunc(v.unanchored, isP)
	if p.anchor != "" {
		if v.anchored[p.anchor] = slices.DeleteFunc(v.anchored[p.anchor], isP); len(v.anchored[p.anchor]) == 0 {
			delete(v.anchored, p.anchor)
		}
	}
	v.rankings = slices.DeleteFunc(v.rankings, func(b *ranking) bool { return b.pool == p })
}

// updatePools recomputes which pools contain n. An anchored pool is checked only if n has its anchor.
func (v *view) updatePools(n *node) {
	for _, p := range slices.Clone(n.pools) {
		if n.object == nil || !p.req.eligible(n.object) {
			p.set(n, false)
		}
	}
	if n.object == nil {
		return
	}
	join := func(p *pool) {
		if !p.has(n) && p.req.eligible(n.object) {
			p.set(n, true)
		}
	}
	for _, p := range v.unanchored {
		join(p)
	}
	if len(v.anchored) > 0 {
		model.Anchors(n.object, func(anchor string) {
			for _, p := range v.anchored[anchor] {
				join(p)
			}
		})
	}
}
