package trie

import "iter"

// Map is a persistent map that is cheap to copy. The zero Map is empty and read-only;
// use New for a writable one.
type Map[K comparable, V any] struct {
	root *node[K, V]
	len  int
	hash func(K) uint64
}

// New returns an empty map. The hash function determines the iteration order.
func New[K comparable, V any](hash func(K) uint64) Map[K, V] {
	return Map[K, V]{hash: hash}
}

// Len returns the number of entries.
func Len[K comparable, V any](m Map[K, V]) int { return m.len }

// Get returns the value of k.
func Get[K comparable, V any](m Map[K, V], k K) (V, bool) {
	if m.root == nil {
		var zero V
		return zero, false
	}
	return get(m.root, m.hash(k), k)
}

// Set returns the map with k set to v.
func Set[K comparable, V any](m Map[K, V], e *Edit, k K, v V) Map[K, V] {
	m, _ = put(m, e, k, v, false)
	return m
}

// Add is like Set, but returns m unchanged and false if k is present.
func Add[K comparable, V any](m Map[K, V], e *Edit, k K, v V) (_ Map[K, V], added bool) {
	return put(m, e, k, v, true)
}

func put[K comparable, V any](m Map[K, V], e *Edit, k K, v V, keep bool) (_ Map[K, V], added bool) {
	h := m.hash(k)
	if m.root == nil {
		m.root = &node[K, V]{owner: e.token(), entryMap: bit(h, 0), entries: []entry[K, V]{{k, v}}}
		m.len = 1
		return m, true
	}
	w := writer[K, V]{owner: e.token(), hash: m.hash, keep: keep}
	m.root, added = w.set(m.root, 0, h, k, v)
	if added {
		m.len++
	}
	return m, added
}

// Delete returns the map without k.
func Delete[K comparable, V any](m Map[K, V], e *Edit, k K) Map[K, V] {
	if m.root == nil {
		return m
	}
	w := writer[K, V]{owner: e.token(), hash: m.hash}
	root, removed := w.remove(m.root, 0, m.hash(k), k)
	if !removed {
		return m
	}
	m.len--
	m.root = root
	if m.len == 0 {
		m.root = nil
	}
	return m
}

// All yields every entry, in an order that depends on the content only.
func All[K comparable, V any](m Map[K, V]) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if m.root != nil {
			all(m.root, yield)
		}
	}
}
