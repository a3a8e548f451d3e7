package trie

import (
	"iter"
	"math/bits"
)

// Collect builds a map from entries, whose keys must be distinct. It is much faster
// than repeated calls to Set. n is a size hint.
func Collect[K comparable, V any](hash func(K) uint64, n int, entries iter.Seq2[K, V]) Map[K, V] {
	m := New[K, V](hash)
	items := make([]item[K, V], 0, n)
	for k, v := range entries {
		items = append(items, item[K, V]{hash(k), entry[K, V]{k, v}})
	}
	if len(items) > 0 {
		m.root, m.len = build(items, make([]item[K, V], len(items)), 0), len(items)
	}
	return m
}

// item is an entry with its hash.
type item[K comparable, V any] struct {
	hash uint64
	entry[K, V]
}

// build returns the node for items whose hashes agree below shift. It overwrites both
// items and buf, which must have the same length.
func build[K comparable, V any](items, buf []item[K, V], shift uint) *node[K, V] {
	if shift >= depth {
		n := newNode[K, V](nil, len(items), 0)
		for i := range items {
			n.entries = append(n.entries, items[i].entry)
		}
		return n
	}
	var end [1 << width]int // end offset in buf of each slot's items
	for i := range items {
		end[items[i].hash>>shift&mask]++
	}
	var entryMap, nodeMap uint32
	at := 0
	for s, count := range end {
		switch {
		case count == 1:
			entryMap |= 1 << s
		case count > 1:
			nodeMap |= 1 << s
		}
		end[s] = at // start offset; the next loop advances it to the end
		at += count
	}
	for i := range items {
		s := items[i].hash >> shift & mask
		buf[end[s]] = items[i]
		end[s]++
	}
	n := newNode[K, V](nil, bits.OnesCount32(entryMap), bits.OnesCount32(nodeMap))
	n.entryMap, n.nodeMap = entryMap, nodeMap
	from := 0
	for s, to := range end {
		switch bit := uint32(1) << s; {
		case n.entryMap&bit != 0:
			n.entries = append(n.entries, buf[from].entry)
		case n.nodeMap&bit != 0:
			n.nodes = append(n.nodes, build(buf[from:to], items[from:to], shift+width))
		}
		from = to
	}
	return n
}
