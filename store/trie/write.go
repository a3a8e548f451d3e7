package trie

import "slices"

// writer modifies the nodes it owns in place and copies all others.
type writer[K comparable, V any] struct {
	owner *owner
	hash  func(K) uint64
	keep  bool // do not overwrite an existing key
}

// own returns n if the writer owns it, and an owned copy otherwise.
func (w writer[K, V]) own(n *node[K, V]) *node[K, V] {
	if w.owner != nil && n.owner == w.owner {
		return n
	}
	c := newNode[K, V](w.owner, len(n.entries), len(n.nodes))
	c.entryMap, c.nodeMap = n.entryMap, n.nodeMap
	c.entries, c.nodes = append(c.entries, n.entries...), append(c.nodes, n.nodes...)
	return c
}

func (w writer[K, V]) set(n *node[K, V], shift uint, h uint64, k K, v V) (_ *node[K, V], added bool) {
	if shift >= depth {
		return w.setInList(n, k, v)
	}
	b := bit(h, shift)
	switch {
	case n.entryMap&b != 0:
		i := rank(n.entryMap, b)
		if old := n.entries[i]; old.key != k {
			below := w.pair(shift+width, w.hash(old.key), old, h, entry[K, V]{k, v})
			n = w.own(n)
			dropEntry(n, i, b)
			addNode(n, below, b)
			return n, true
		}
		if !w.keep {
			n = w.own(n)
			n.entries[i].val = v
		}
		return n, false
	case n.nodeMap&b != 0:
		i := rank(n.nodeMap, b)
		c, added := w.set(n.nodes[i], shift+width, h, k, v)
		if c == n.nodes[i] {
			return n, added // unchanged, or modified in place
		}
		n = w.own(n)
		n.nodes[i] = c
		return n, added
	case w.owner != nil && n.owner == w.owner && (len(n.entries) < cap(n.entries) || len(n.nodes) > 0):
		addEntry(n, entry[K, V]{k, v}, b)
		return n, true
	default: // copy and insert in one step
		c, i := newNode[K, V](w.owner, len(n.entries)+1, len(n.nodes)), rank(n.entryMap, b)
		c.entryMap, c.nodeMap = n.entryMap|b, n.nodeMap
		c.entries = append(append(append(c.entries, n.entries[:i]...), entry[K, V]{k, v}), n.entries[i:]...)
		c.nodes = append(c.nodes, n.nodes...)
		return c, true
	}
}

func (w writer[K, V]) setInList(n *node[K, V], k K, v V) (*node[K, V], bool) {
	if i := slices.IndexFunc(n.entries, func(e entry[K, V]) bool { return e.key == k }); i >= 0 {
		if !w.keep {
			n = w.own(n)
			n.entries[i].val = v
		}
		return n, false
	}
	n = w.own(n)
	n.entries = append(n.entries, entry[K, V]{k, v})
	return n, true
}

// pair returns a node that holds two entries whose hashes agree below shift.
func (w writer[K, V]) pair(shift uint, ha uint64, a entry[K, V], hb uint64, b entry[K, V]) *node[K, V] {
	var ba, bb uint32 // zero in a collision list
	if shift < depth {
		ba, bb = bit(ha, shift), bit(hb, shift)
		if ba == bb {
			below := w.pair(shift+width, ha, a, hb, b)
			return &node[K, V]{owner: w.owner, nodeMap: ba, nodes: []*node[K, V]{below}}
		}
	}
	if ba > bb {
		a, b = b, a
	}
	n := newNode[K, V](w.owner, 2, 0)
	n.entryMap, n.entries = ba|bb, append(n.entries, a, b)
	return n
}

// remove returns n without k. A child left with a single entry is folded into its
// parent.
func (w writer[K, V]) remove(n *node[K, V], shift uint, h uint64, k K) (_ *node[K, V], removed bool) {
	if shift >= depth {
		i := slices.IndexFunc(n.entries, func(e entry[K, V]) bool { return e.key == k })
		if i < 0 {
			return n, false
		}
		n = w.own(n)
		n.entries = slices.Delete(n.entries, i, i+1)
		return n, true
	}
	b := bit(h, shift)
	switch {
	case n.entryMap&b != 0:
		i := rank(n.entryMap, b)
		if n.entries[i].key != k {
			return n, false
		}
		n = w.own(n)
		dropEntry(n, i, b)
		return n, true
	case n.nodeMap&b != 0:
		i := rank(n.nodeMap, b)
		c, removed := w.remove(n.nodes[i], shift+width, h, k)
		switch {
		case !removed:
			return n, false
		case len(c.nodes) == 0 && len(c.entries) == 1:
			n = w.own(n)
			dropNode(n, i, b)
			addEntry(n, c.entries[0], b)
		case c != n.nodes[i]:
			n = w.own(n)
			n.nodes[i] = c
		}
		return n, true
	default:
		return n, false
	}
}

// The following functions modify n in place. The writer must own n.

func addEntry[K comparable, V any](n *node[K, V], e entry[K, V], b uint32) {
	n.entries = insert(n.entries, rank(n.entryMap, b), e)
	n.entryMap |= b
}

func dropEntry[K comparable, V any](n *node[K, V], i int, b uint32) {
	n.entries = slices.Delete(n.entries, i, i+1)
	n.entryMap &^= b
}

func addNode[K comparable, V any](n *node[K, V], c *node[K, V], b uint32) {
	n.nodes = insert(n.nodes, rank(n.nodeMap, b), c)
	n.nodeMap |= b
}

func dropNode[K comparable, V any](n *node[K, V], i int, b uint32) {
	n.nodes = slices.Delete(n.nodes, i, i+1)
	n.nodeMap &^= b
}

func insert[E any](s []E, i int, e E) []E {
	if len(s) < cap(s) {
		return slices.Insert(s, i, e)
	}
	return inserted(s, i, e)
}

// inserted returns a copy of s with e at i.
func inserted[E any](s []E, i int, e E) []E {
	out := make([]E, len(s)+1)
	copy(out, s[:i])
	out[i] = e
	copy(out[i+1:], s[i:])
	return out
}
