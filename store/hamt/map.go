package hamt

import (
	"iter"

	"skep/internal/state/trie"
)

// Map is a persistent map that is cheap to copy. The zero Map is empty and read-only;
// use New for a writable one.
type Map[K comparable, V any] struct{ trie trie.Map[K, V] }

// New returns an empty map. The hash function determines the iteration order.
func New[K comparable, V any](hash func(K) uint64) Map[K, V] {
	return Map[K, V]{trie.New[K, V](hash)}
}

// Collect builds a map from entries, whose keys must be distinct. It is much faster
// than repeated calls to Set. n is a size hint.
func Collect[K comparable, V any](hash func(K) uint64, n int, entries iter.Seq2[K, V]) Map[K, V] {
	return Map[K, V]{trie.Collect(hash, n, entries)}
}

// Len returns the number of entries.
func (m Map[K, V]) Len() int { return trie.Len(m.trie) }

// Get returns the value of k.
func (m Map[K, V]) Get(k K) (V, bool) { return trie.Get(m.trie, k) }

// Set returns the map with k set to v.
func (m Map[K, V]) Set(e *Edit, k K, v V) Map[K, V] {
	return Map[K, V]{trie.Set(m.trie, (*trie.Edit)(e), k, v)}
}

// Add is like Set, but returns m unchanged and false if k is present.
func (m Map[K, V]) Add(e *Edit, k K, v V) (_ Map[K, V], added bool) {
	m.trie, added = trie.Add(m.trie, (*trie.Edit)(e), k, v)
	return m, added
}

// Delete returns the map without k.
func (m Map[K, V]) Delete(e *Edit, k K) Map[K, V] {
	return Map[K, V]{trie.Delete(m.trie, (*trie.Edit)(e), k)}
}

// All yields every entry, in an order that depends on the content only.
func (m Map[K, V]) All() iter.Seq2[K, V] { return trie.All(m.trie) }

// Difference describes a key whose value differs between two maps.
type Difference[V any] struct {
	// Old and New are the values, the zero value where HadOld or HasNew is false.
	Old, New       V
	HadOld, HasNew bool
}

// Since yields the keys whose values differ between old and m, according to same. It
// skips shared subtrees, so comparing two versions of a map takes time proportional to
// the changes. Both maps must use the same hash function.
func (m Map[K, V]) Since(old Map[K, V], same func(a, b V) bool) iter.Seq2[K, Difference[V]] {
	return func(yield func(K, Difference[V]) bool) {
		for k, d := range trie.Since(m.trie, old.trie, same) {
			if !yield(k, Difference[V](d)) {
				return
			}
		}
	}
}

// Edit lets a writer modify in place the nodes it has created. With a nil *Edit, every
// write copies its path. Call Share before publishing a map written through an Edit.
type Edit trie.Edit

// Share makes all maps written through e so far immutable. Until the next write,
// further calls do nothing and are safe from any goroutine.
func (e *Edit) Share() { (*trie.Edit)(e).Share() }
