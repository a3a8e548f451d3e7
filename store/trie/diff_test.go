package trie_test

import (
	"fmt"
	"maps"
	"testing"

	"pgregory.net/rapid"

	"skep/store/trie"
)

func TestSinceYieldsAllDifferences(t *testing.T) {
	t.Parallel()
	same := func(a, b int) bool { return a == b }
	for name, hash := range map[string]func(string) uint64{"spread": uniformHash, "crowded": collidingHash} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rapid.Check(t, func(t *rapid.T) {
				m := trie.New[string, int](hash)
				change := func(label string) {
					for range rapid.IntRange(0, 40).Draw(t, label) {
						k := rapid.StringMatching(`[a-e]{0,4}`).Draw(t, "key")
						if rapid.Bool().Draw(t, "set") {
							m = trie.Set(m, nil, k, rapid.IntRange(0, 3).Draw(t, "value"))
						} else {
							m = trie.Delete(m, nil, k)
						}
					}
				}
				change("before")
				old := m
				change("after")
				got := content(old)
				for k, d := range trie.Since(m, old, same) {
					if v, ok := got[k]; ok != d.HadOld || v != d.Old {
						t.Fatalf("old value of %q = %d, %t; want %d, %t", k, d.Old, d.HadOld, v, ok)
					}
					if d.HadOld && d.HasNew && d.Old == d.New || !d.HadOld && !d.HasNew {
						t.Fatalf("%q is yielded and did not change", k)
					}
					delete(got, k)
					if d.HasNew {
						got[k] = d.New
					}
				}
				if want := content(m); !maps.Equal(got, want) {
					t.Fatalf("after applying the differences: got %v, want %v", got, want)
				}
			})
		})
	}
}

func TestSinceSkipsSharedNodes(t *testing.T) {
	t.Parallel()
	m := trie.New[string, int](uniformHash)
	for i := range 100_000 {
		m = trie.Set(m, nil, fmt.Sprint("key", i), i)
	}
	compared, found := 0, 0
	for range trie.Since(trie.Set(m, nil, "key77", -1), m, func(a, b int) bool { compared++; return a == b }) {
		found++
	}
	if found != 1 || compared > 200 {
		t.Errorf("found %d differences with %d comparisons; want 1 with a few", found, compared)
	}
}
