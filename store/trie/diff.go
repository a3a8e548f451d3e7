package trie

import "iter"

// Difference describes a key whose value differs between two maps.
type Difference[V any] struct {
	// Old and New are the values, the zero value where HadOld or HasNew is false.
	Old, New       V
	HadOld, HasNew bool
}

// Since yields the keys whose values differ between old and m, according to same. It
// skips shared subtrees, so comparing two versions of a map takes time proportional to
// the changes. Both maps must use the same hash function.
func Since[K comparable, V any](m, old Map[K, V], same func(a, b V) bool) iter.Seq2[K, Difference[V]] {
	return func(yield func(K, Difference[V]) bool) {
		c := comparison[K, V]{same: same, yield: yield}
		c.nodes(old.root, m.root, 0)
	}
}

type comparison[K comparable, V any] struct {
	same  func(a, b V) bool
	yield func(K, Difference[V]) bool
}

// nodes compares two nodes at the same position. Like all comparison methods, it
// returns false to stop the iteration.
func (c *comparison[K, V]) nodes(a, b *node[K, V], shift uint) bool {
	switch {
	case a == b:
		return true
	case a == nil:
		return all(b, func(k K, v V) bool { return c.yield(k, Difference[V]{New: v, HasNew: true}) })
	case b == nil:
		return all(a, func(k K, v V) bool { return c.yield(k, Difference[V]{Old: v, HadOld: true}) })
	case shift >= depth:
		return c.lists(a, b)
	}
	for slots := a.entryMap | a.nodeMap | b.entryMap | b.nodeMap; slots != 0; slots &= slots - 1 {
		s := slots & -slots
		if !c.slot(a, b, s, shift) {
			return false
		}
	}
	return true
}

// slot compares one slot of two nodes.
func (c *comparison[K, V]) slot(a, b *node[K, V], s uint32, shift uint) bool {
	switch old, new := entryAt(a, s), entryAt(b, s); {
	case old != nil && new != nil:
		return c.entries(old, new)
	case old != nil:
		return c.entryAndNode(old, childAt(b, s), c.emit)
	case new != nil:
		return c.entryAndNode(new, childAt(a, s), func(k K, cur, prev *V) bool { return c.emit(k, prev, cur) })
	}
	return c.nodes(childAt(a, s), childAt(b, s), shift+width)
}

// entries compares two entries in the same slot.
func (c *comparison[K, V]) entries(old, new *entry[K, V]) bool {
	if old.key == new.key {
		return c.emit(old.key, &old.val, &new.val)
	}
	return c.emit(old.key, &old.val, nil) && c.emit(new.key, nil, &new.val)
}

// entryAndNode compares an entry of one map with a possibly nil subtree of the other.
// report receives the value from the entry's map first. A missing value is nil.
func (c *comparison[K, V]) entryAndNode(e *entry[K, V], n *node[K, V], report func(k K, own, others *V) bool) bool {
	found := false
	if n != nil && !all(n, func(k K, v V) bool {
		if k == e.key {
			found = true
			return report(k, &e.val, &v)
		}
		return report(k, nil, &v)
	}) {
		return false
	}
	return found || report(e.key, &e.val, nil)
}

// lists compares two collision lists.
func (c *comparison[K, V]) lists(a, b *node[K, V]) bool {
	find := func(n *node[K, V], k K) *V {
		for i := range n.entries {
			if n.entries[i].key == k {
				return &n.entries[i].val
			}
		}
		return nil
	}
	for i := range a.entries {
		e := &a.entries[i]
		if !c.emit(e.key, &e.val, find(b, e.key)) {
			return false
		}
	}
	for i := range b.entries {
		e := &b.entries[i]
		if find(a, e.key) == nil && !c.emit(e.key, nil, &e.val) {
			return false
		}
	}
	return true
}

// emit yields a Difference unless the values are the same.
func (c *comparison[K, V]) emit(k K, old, new *V) bool {
	var d Difference[V]
	if old != nil {
		d.Old, d.HadOld = *old, true
	}
	if new != nil {
		d.New, d.HasNew = *new, true
	}
	return d.HadOld && d.HasNew && c.same(d.Old, d.New) || c.yield(k, d)
}
