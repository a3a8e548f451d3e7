package trie_test

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"skep/store/trie"
)

func uniformHash(k string) uint64 { h := fnv.New64a(); h.Write([]byte(k)); return h.Sum64() }

// collidingHash returns few distinct hashes, to exercise deep levels and collision lists.
func collidingHash(k string) uint64 { return uint64(len(k)%3) << 59 }

func content(m trie.Map[string, int]) map[string]int { return maps.Collect(trie.All(m)) }

func TestVersionsAreImmutable(t *testing.T) {
	t.Parallel()
	for name, hash := range map[string]func(string) uint64{"spread": uniformHash, "crowded": collidingHash} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rapid.Check(t, func(t *rapid.T) {
				type version struct {
					got  trie.Map[string, int]
					want map[string]int
				}
				now := version{trie.New[string, int](hash), map[string]int{}}
				edit := new(trie.Edit)
				var kept []version
				for range rapid.IntRange(1, 120).Draw(t, "steps") {
					k := rapid.StringMatching(`[a-e]{0,4}`).Draw(t, "key")
					switch rapid.IntRange(0, 9).Draw(t, "do") {
					case 0, 1, 2:
						v := rapid.Int().Draw(t, "value")
						now.got = trie.Set(now.got, edit, k, v)
						now.want[k] = v
					case 3, 4:
						var added bool
						v := rapid.Int().Draw(t, "value")
						if now.got, added = trie.Add(now.got, edit, k, v); added == has(now.want, k) {
							t.Fatalf("Add(%q) = %t, with %v", k, added, now.want)
						}
						if added {
							now.want[k] = v
						}
					case 5, 6:
						now.got = trie.Delete(now.got, edit, k)
						delete(now.want, k)
					case 7:
						edit.Share()
						kept = append(kept, version{now.got, maps.Clone(now.want)})
					case 8:
						edit = nil
					case 9:
						edit = new(trie.Edit)
					}
					if got, ok := trie.Get(now.got, k); ok != has(now.want, k) || got != now.want[k] {
						t.Fatalf("Get(%q) = %d, %t, want %d, %t", k, got, ok, now.want[k], has(now.want, k))
					}
				}
				for _, v := range append(kept, now) {
					if got := content(v.got); !maps.Equal(got, v.want) || trie.Len(v.got) != len(v.want) {
						t.Fatalf("got %v (Len %d), want %v", got, trie.Len(v.got), v.want)
					}
				}
			})
		})
	}
}

func has(m map[string]int, k string) bool { _, ok := m[k]; return ok }

func TestOrderDependsOnContentOnly(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		keys := rapid.SliceOfDistinct(rapid.StringMatching(`[a-z]{1,3}`), func(s string) string { return s }).Draw(t, "keys")
		extra := rapid.SliceOf(rapid.StringMatching(`[0-9]{1,3}`)).Draw(t, "added and removed")
		a, b := trie.New[string, int](uniformHash), trie.New[string, int](uniformHash)
		for _, k := range keys {
			a = trie.Set(a, nil, k, 0)
		}
		var edit trie.Edit
		for _, k := range append(slices.Clone(extra), rapid.Permutation(keys).Draw(t, "order")...) {
			b = trie.Set(b, &edit, k, 0)
		}
		for _, k := range extra {
			b = trie.Delete(b, &edit, k)
		}
		if got, want := order(b), order(a); !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}

func order(m trie.Map[string, int]) (keys []string) {
	for k := range trie.All(m) {
		keys = append(keys, k)
	}
	return keys
}

func BenchmarkSet(b *testing.B) {
	keys := make([]string, 100_000)
	full := trie.New[string, *int](uniformHash)
	var edit trie.Edit
	for i := range keys {
		keys[i] = fmt.Sprintf("%025d", i*7919)
		full = trie.Set(full, &edit, keys[i], nil)
	}
	edit.Share()
	for _, batch := range []int{1, 100} {
		b.Run(fmt.Sprintf("entries=100000/batch=%d", batch), func(b *testing.B) {
			b.ReportAllocs()
			m := full
			var edit trie.Edit
			i := 0
			for b.Loop() {
				m = trie.Set(m, &edit, keys[i*7919%len(keys)], nil)
				if i++; i%batch == 0 {
					edit.Share()
				}
			}
		})
	}
}

func BenchmarkGet(b *testing.B) {
	keys := make([]string, 100_000)
	m := trie.New[string, int](uniformHash)
	var edit trie.Edit
	for i := range keys {
		keys[i] = fmt.Sprintf("%025d", i*7919)
		m = trie.Set(m, &edit, keys[i], i)
	}
	b.ReportAllocs()
	i := 0
	for b.Loop() {
		trie.Get(m, keys[i*7919%len(keys)])
		i++
	}
}
