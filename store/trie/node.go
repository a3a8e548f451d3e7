package trie

import "math/bits"

const (
	width = 5 // hash bits per level
	mask  = 1<<width - 1
	depth = 64 // at this shift the hash is exhausted and a node is a collision list
)

// node has 32 slots, stored as two bitmaps and two dense slices. A slot holds an entry,
// a child or nothing. Only the root may consist of a single entry, which keeps the
// shape canonical.
type node[K comparable, V any] struct {
	owner    *owner
	entryMap uint32 // slots that hold an entry
	nodeMap  uint32 // slots that hold a node
	entries  []entry[K, V]
	nodes    []*node[K, V]
}

type entry[K comparable, V any] struct {
	key K
	val V
}

// newNode returns a node with the given capacities. For common sizes, the backing array
// is allocated with the node, which saves a cache miss and a heap object.
func newNode[K comparable, V any](owner *owner, entries, nodes int) *node[K, V] {
	var n *node[K, V]
	switch {
	case nodes > 3*(mask+1)/4:
		alloc := new(struct {
			node[K, V]
			buf [mask + 1]*node[K, V]
		})
		n, alloc.nodes = &alloc.node, alloc.buf[:0]
	case nodes > 0:
		n = &node[K, V]{nodes: make([]*node[K, V], 0, nodes)}
	case entries == 2:
		alloc := new(struct {
			node[K, V]
			buf [2]entry[K, V]
		})
		n, alloc.entries = &alloc.node, alloc.buf[:0]
	case entries == 3:
		alloc := new(struct {
			node[K, V]
			buf [3]entry[K, V]
		})
		n, alloc.entries = &alloc.node, alloc.buf[:0]
	case entries == 4:
		alloc := new(struct {
			node[K, V]
			buf [4]entry[K, V]
		})
		n, alloc.entries = &alloc.node, alloc.buf[:0]
	case entries <= 6:
		alloc := new(struct {
			node[K, V]
			buf [6]entry[K, V]
		})
		n, alloc.entries = &alloc.node, alloc.buf[:0]
	default:
		// A leaf this large is usually still growing, so round up to a power of two.
		n = &node[K, V]{entries: make([]entry[K, V], 0, 1<<bits.Len(uint(entries-1)))}
	}
	if entries > cap(n.entries) {
		n.entries = make([]entry[K, V], 0, entries)
	}
	n.owner = owner
	return n
}

func bit(h uint64, shift uint) uint32 { return 1 << (h >> shift & mask) }

// rank returns how many slots of set come before b.
func rank(set, b uint32) int { return bits.OnesCount32(set & (b - 1)) }

// entryAt returns the entry in a slot, or nil.
func entryAt[K comparable, V any](n *node[K, V], slot uint32) *entry[K, V] {
	if n.entryMap&slot == 0 {
		return nil
	}
	return &n.entries[rank(n.entryMap, slot)]
}

// childAt returns the node in a slot, or nil.
func childAt[K comparable, V any](n *node[K, V], slot uint32) *node[K, V] {
	if n.nodeMap&slot == 0 {
		return nil
	}
	return n.nodes[rank(n.nodeMap, slot)]
}

func get[K comparable, V any](n *node[K, V], h uint64, k K) (V, bool) {
	for shift := uint(0); shift < depth; shift += width {
		b := bit(h, shift)
		switch {
		case n.entryMap&b != 0:
			if e := &n.entries[rank(n.entryMap, b)]; e.key == k {
				return e.val, true
			}
			var zero V
			return zero, false
		case n.nodeMap&b != 0:
			n = n.nodes[rank(n.nodeMap, b)]
		default:
			var zero V
			return zero, false
		}
	}
	for i := range n.entries {
		if n.entries[i].key == k {
			return n.entries[i].val, true
		}
	}
	var zero V
	return zero, false
}

func all[K comparable, V any](n *node[K, V], yield func(K, V) bool) bool {
	for i := range n.entries {
		if !yield(n.entries[i].key, n.entries[i].val) {
			return false
		}
	}
	for _, c := range n.nodes {
		if !all(c, yield) {
			return false
		}
	}
	return true
}
