package scheduler

import (
	"slices"

	"skep/model"
)

// ranking keeps nodes in order of preference. A group ranking holds the nodes that fit a group. A pool
// ranking (req == nil) holds all nodes of a pool, ordered by load alone.
//
// With spread preferences the ranking is a tree with one branch per label value and the nodes in the
// leaves. Without them all nodes are in the root.
type ranking struct {
	pool  *pool
	class string // class key; the ranking can outlive the class
	req   *requirements
	group groupKey
	order order

	layout    *layout
	branches  []branch   // root first, parents before children
	positions []position // by node index
	stale     []int32    // indexes of nodes changed since the last use
	flagged   []*node    // nodes with recent failures, re-ranked as those expire
}

// order is a service's policy for ranking nodes.
type order struct {
	levels  []model.Level // spread preferences
	binpack bool          // binpack strategy
}

func (o order) equal(other order) bool {
	return o.binpack == other.binpack && slices.Equal(o.levels, other.levels)
}

const (
	maxPoolRankings  = 4  // cached pool rankings
	maxGroupRankings = 4  // cached group rankings
	scanLimit        = 32 // nodes to scan before building a group ranking
)

// poolRanking returns the ranking of a pool, building it if necessary.
func (v *view) poolRanking(p *pool, o order) *ranking {
	if r := v.cachedRanking(p, "", groupKey{}, o); r != nil {
		return r
	}
	return v.addRanking(&ranking{pool: p, order: o})
}

// groupRanking returns the ranking of a group, building it if necessary.
func (v *view) groupRanking(c *class, g groupKey, o order) *ranking {
	if r := v.cachedRanking(c.pool, c.key, g, o); r != nil {
		return r
	}
	return v.addRanking(&ranking{pool: c.pool, class: c.key, req: c.req, group: g, order: o})
}

// addRanking fills r and adds it to the cache.
func (v *view) addRanking(r *ranking) *ranking {
	r.layout, r.positions = v.layoutOf(r.order.levels), make([]position, len(v.nodes))
	r.fill(v)
	v.evictRanking(r.req == nil)
	v.rankings = append(v.rankings, r)
	return r
}

// evictRanking drops the least recently used pool or group ranking if that cache is full.
func (v *view) evictRanking(forPool bool) {
	limit := maxGroupRankings
	if forPool {
		limit = maxPoolRankings
	}
	oldest := -1
	for i, r := range v.rankings {
		if (r.req == nil) == forPool {
			if limit--; oldest < 0 {
				oldest = i
			}
		}
	}
	if limit <= 0 {
		v.rankings = slices.Delete(v.rankings, oldest, oldest+1)
	}
}

func (v *view) drop(r *ranking) {
	v.rankings = slices.DeleteFunc(v.rankings, func(o *ranking) bool { return o == r })
}

// cachedRanking returns a refreshed ranking from the cache, or nil, and marks it recently used.
func (v *view) cachedRanking(p *pool, class string, g groupKey, o order) *ranking {
	for i, r := range v.rankings {
		if r.pool == p && r.group == g && r.class == class && r.order.equal(o) {
			copy(v.rankings[i:], v.rankings[i+1:])
			v.rankings[len(v.rankings)-1] = r
			r.refresh(v)
			return r
		}
	}
	return nil
}

// fill inserts every node that belongs in the ranking.
func (r *ranking) fill(v *view) {
	r.grow()
	for i, leaf := range r.layout.leaf {
		r.positions[i].leaf = leaf
	}
	s := v.services[r.group.service]
	s.each(func(n *node, tasks int32) { r.count(&r.positions[n.index], tasks) })
	r.reserve()
	for i, member := range r.pool.member {
		if !member || r.req != nil && !v.fits(r.req, v.nodes[i]) {
			continue
		}
		n, position := v.nodes[i], &r.positions[i]
		leaf := &r.branches[position.leaf]
		leaf.entries = append(leaf.entries, v.entryOf(r, n, s.on(n)))
		position.at = int32(len(leaf.entries))
		r.flag(v, n)
	}
	for k := int32(len(r.branches)) - 1; k >= 0; k-- { // children before parents
		branch := &r.branches[k]
		for i := (len(branch.entries) - 2) / arity; i >= 0; i-- {
			r.down(v, branch, i)
		}
		if e, ok := branch.best(k); ok && k > 0 {
			parent := &r.branches[branch.parent]
			parent.entries = append(parent.entries, e)
			branch.at = int32(len(parent.entries))
		}
	}
}

// reserve preallocates the leaves for all nodes of the pool.
func (r *ranking) reserve() {
	sizes := make([]int32, len(r.branches))
	for i, member := range r.pool.member {
		if member {
			sizes[r.positions[i].leaf]++
		}
	}
	all := make([]entry, r.pool.size)
	for k, size := range sizes {
		r.branches[k].entries, all = all[:0:size], all[size:]
	}
}

// grow adds the branches that the layout has gained.
func (r *ranking) grow() {
	for _, parent := range r.layout.parent[len(r.branches):] {
		r.branches = append(r.branches, branch{parent: parent})
	}
}

// changed marks n for re-ranking at the next use, which coalesces repeated changes.
func (r *ranking) changed(n *node) {
	for len(r.positions) <= n.index {
		r.positions = append(r.positions, position{})
	}
	if s := &r.positions[n.index]; !s.stale {
		s.stale = true
		r.stale = append(r.stale, int32(n.index))
	}
}

func (r *ranking) refresh(v *view) {
	for _, i := range r.stale {
		r.positions[i].stale = false
		if n := v.nodes[i]; n != nil { // a forgotten node is already removed
			r.fix(v, n)
		}
	}
	r.stale = r.stale[:0]
}

// fix inserts, moves or removes n according to its current state.
func (r *ranking) fix(v *view, n *node) {
	r.grow()
	s := &r.positions[n.index]
	if leaf := r.layout.leafOf(n); leaf != s.leaf {
		r.count(s, 0)
		r.remove(v, s.leaf, &s.at)
		r.propagate(v, s.leaf)
		s.leaf = leaf
	}
	tasks := v.services[r.group.service].on(n)
	r.count(s, tasks)
	if v.belongs(r, n) {
		if s.at == 0 {
			r.flag(v, n)
		}
		r.put(v, s.leaf, &s.at, v.entryOf(r, n, tasks))
	} else {
		r.remove(v, s.leaf, &s.at)
	}
	r.propagate(v, s.leaf)
}

// affectedBy reports whether a change to the tasks of n can affect the ranking.
func (r *ranking) affectedBy(n *node) bool {
	return len(r.order.levels) > 0 || r.pool.has(n) || n.index < len(r.positions) && r.positions[n.index].at > 0
}

// belongs reports whether n should be in r.
func (v *view) belongs(r *ranking, n *node) bool {
	return r.pool.has(n) && (r.req == nil || v.fits(r.req, n))
}

// flag tracks n if it has recent failures, so that it is re-ranked when they expire.
func (r *ranking) flag(v *view, n *node) {
	if r.req != nil && v.failures.count(r.group, n.id, v.now) > 0 && !slices.Contains(r.flagged, n) {
		r.flagged = append(r.flagged, n)
	}
}

// first returns the best node, or nil if the ranking is empty.
func (r *ranking) first(v *view) *node {
	if len(r.branches[0].entries) == 0 {
		return nil
	}
	return v.nodes[r.branches[0].entries[0].index]
}
