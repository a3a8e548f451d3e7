package trie_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"skep/store/trie"
)

func TestCollectMatchesSet(t *testing.T) {
	t.Parallel()
	for name, hash := range map[string]func(string) uint64{"spread": uniformHash, "crowded": collidingHash} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rapid.Check(t, func(t *rapid.T) {
				keys := rapid.SliceOfNDistinct(rapid.StringMatching(`[a-z]{0,3}`), 0, 200, rapid.ID[string]).Draw(t, "keys")
				grown := trie.New[string, int](hash)
				for i, k := range keys {
					grown = trie.Set(grown, nil, k, i)
				}
				built := trie.Collect(hash, len(keys), func(yield func(string, int) bool) {
					for i, k := range keys {
						if !yield(k, i) {
							return
						}
					}
				})
				if trie.Len(built) != len(keys) || !maps.Equal(content(built), content(grown)) || !slices.Equal(order(built), order(grown)) {
					t.Fatalf("got %v in the order %v, want %v in the order %v", content(built), order(built), content(grown), order(grown))
				}
				for i, k := range keys {
					if got, ok := trie.Get(built, k); !ok || got != i {
						t.Fatalf("Get(%q) = %d, %t, want %d", k, got, ok, i)
					}
				}
				// Deletes must behave the same on a bulk-built trie.
				var edit trie.Edit
				for _, k := range keys {
					built, grown = trie.Delete(built, &edit, k), trie.Delete(grown, &edit, k)
					if !slices.Equal(order(built), order(grown)) {
						t.Fatalf("without %q it is %v, want %v", k, order(built), order(grown))
					}
				}
				if trie.Len(built) != 0 {
					t.Fatalf("%d entries are left", trie.Len(built))
				}
			})
		})
	}
}

func BenchmarkCollect(b *testing.B) {
	keys := make([]string, 100_000)
	for i := range keys {
		keys[i] = fmt.Sprintf("%025d", i*7919)
	}
	b.ReportAllocs()
	for b.Loop() {
		trie.Collect(uniformHash, len(keys), func(yield func(string, int) bool) {
			for i, k := range keys {
				if !yield(k, i) {
					return
				}
			}
		})
	}
}
