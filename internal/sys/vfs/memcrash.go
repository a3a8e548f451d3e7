package vfs

import (
	"bytes"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
)

// sector is the unit of atomic disk writes.
const sector = 512

// Copy returns a durable copy of the visible state. It simulates a killed process on a
// machine that keeps running.
func (m *Mem) Copy() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.image(func(n *inode) []byte { return n.data }, func(n *inode) map[string]*inode { return n.names })
}

// Crash returns a random state that a power loss could leave, without changing m. Each
// unsynced write may be kept, lost, truncated or missing sectors. Each unsynced
// directory change may be kept or lost.
func (m *Mem) Crash(r *rand.Rand) *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.image(
		func(n *inode) []byte {
			b := slices.Clone(n.durable)
			keep := r.Float64()
			for _, w := range n.writes {
				switch {
				case r.Float64() < keep:
					b = w.apply(b)
				case w.truncate || len(w.data) == 0 || r.IntN(2) == 0:
				case r.IntN(2) == 0:
					b = w.prefix(r.IntN(len(w.data))).apply(b)
				default:
					for _, part := range w.sectors() {
						if r.IntN(2) == 0 {
							b = part.apply(b)
						}
					}
				}
			}
			return b
		},
		func(n *inode) map[string]*inode {
			names := maps.Clone(n.durableNames)
			keep := r.Float64()
			for _, c := range n.changes {
				if r.Float64() < keep {
					c.apply(names)
				}
			}
			return names
		})
}

// CrashImages enumerates the states that a power loss could leave, each with a
// description. It covers:
//
//   - Every subset of a file's unsynced writes or a directory's changes. With more than
//     six, it covers every prefix, with and without one omission.
//   - Each write truncated at every byte. For writes over 4 KiB and for trailing zeros,
//     it covers only offsets near the ends and near sector boundaries.
//   - Every subset of a write's sectors. With more than six, it covers each sector
//     alone and each sector missing.
//
// The result is the cross product over all inodes, so keep unsynced state small.
func (m *Mem) CrashImages() iter.Seq2[string, *Mem] {
	return func(yield func(string, *Mem) bool) {
		m.mu.Lock()
		var nodes []*inode
		choices := map[*inode][]choice{}
		m.root.walk(map[*inode]bool{}, "", func(name string, n *inode) {
			if c := n.choices(name); len(c) > 1 {
				nodes = append(nodes, n)
				choices[n] = c
			}
		})
		m.mu.Unlock()
		picked := map[*inode]choice{}
		var each func(i int) bool
		each = func(i int) bool {
			if i == len(nodes) {
				var descs []string
				for _, n := range nodes {
					descs = append(descs, picked[n].desc)
				}
				return yield(strings.Join(descs, "; "), m.pick(picked))
			}
			for _, c := range choices[nodes[i]] {
				picked[nodes[i]] = c
				if !each(i + 1) {
					return false
				}
			}
			return true
		}
		each(0)
	}
}

// choice is one crash outcome for an inode: the operations that reached the disk.
type choice struct {
	desc    string
	writes  []write
	changes []change
}

func (m *Mem) pick(picked map[*inode]choice) *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.image(
		func(n *inode) []byte {
			b := slices.Clone(n.durable)
			for _, w := range picked[n].writes {
				b = w.apply(b)
			}
			return b
		},
		func(n *inode) map[string]*inode {
			names := maps.Clone(n.durableNames)
			for _, c := range picked[n].changes {
				c.apply(names)
			}
			return names
		})
}

// walk visits every inode that some crash image may contain.
func (n *inode) walk(seen map[*inode]bool, name string, visit func(string, *inode)) {
	if seen[n] {
		return
	}
	seen[n] = true
	visit(name, n)
	if !n.isDir {
		return
	}
	below := maps.Clone(n.durableNames)
	for _, c := range n.changes {
		if c.add != "" {
			below[c.add] = c.node
		}
	}
	for _, child := range slices.Sorted(maps.Keys(below)) {
		below[child].walk(seen, name+"/"+child, visit)
	}
}

func (n *inode) choices(name string) []choice {
	var out []choice
	if n.isDir {
		for set := range subsets(len(n.changes)) {
			c := choice{desc: fmt.Sprintf("%s/: changes %v of %d", name, set, len(n.changes))}
			for _, i := range set {
				c.changes = append(c.changes, n.changes[i])
			}
			out = append(out, c)
		}
		return out
	}
	for set := range subsets(len(n.writes)) {
		c := choice{desc: fmt.Sprintf("%s: writes %v of %d", name, set, len(n.writes))}
		for _, i := range set {
			c.writes = append(c.writes, n.writes[i])
		}
		out = append(out, c)
	}
	for i, w := range n.writes {
		if w.truncate {
			continue
		}
		for _, cut := range cuts(w) {
			out = append(out, choice{
				desc:   fmt.Sprintf("%s: %d writes and %d of %d bytes", name, i, cut, len(w.data)),
				writes: append(slices.Clone(n.writes[:i]), w.prefix(cut)),
			})
		}
		parts := w.sectors()
		if len(parts) < 2 {
			continue
		}
		for _, set := range sectorSets(len(parts)) {
			c := choice{
				desc:   fmt.Sprintf("%s: %d writes and sectors %v of %d", name, i, set, len(parts)),
				writes: slices.Clone(n.writes[:i]),
			}
			for _, j := range set {
				c.writes = append(c.writes, parts[j])
			}
			out = append(out, c)
		}
	}
	return out
}

// changed trims the leading and trailing bytes of w that equal the durable content,
// since tearing them has no effect. It does so only if no other write is pending.
func (n *inode) changed(w write) write {
	end := w.off + int64(len(w.data))
	if w.truncate || len(n.writes) > 0 || end > int64(len(n.durable)) {
		return w
	}
	for old := n.durable[w.off:end]; len(w.data) > 0 && w.data[0] == old[0]; old = old[1:] {
		w.off, w.data = w.off+1, w.data[1:]
	}
	for old := n.durable[w.off:end]; len(w.data) > 0 && w.data[len(w.data)-1] == old[len(w.data)-1]; {
		w.data = w.data[:len(w.data)-1]
	}
	return w
}

func (w write) prefix(n int) write { return write{off: w.off, data: w.data[:n]} }

// sectors splits a write at sector boundaries.
func (w write) sectors() []write {
	var parts []write
	for at := 0; at < len(w.data); {
		end := min(at+sector-int((w.off+int64(at))%sector), len(w.data))
		parts = append(parts, write{off: w.off + int64(at), data: w.data[at:end]})
		at = end
	}
	return parts
}

// cuts returns the lengths at which to truncate w.
func cuts(w write) []int {
	const every, near = 4096, 16
	content := len(bytes.TrimRight(w.data, "\x00"))
	var out []int
	for n := 1; n < len(w.data); n++ {
		inSector := int((w.off + int64(n)) % sector)
		if n <= content && content <= every || n < 4*near || n > len(w.data)-4*near || inSector < 2 || inSector == sector-1 {
			out = append(out, n)
		}
	}
	return out
}

const manyOps = 6

// subsets yields the subsets of [0, n) described by CrashImages.
func subsets(n int) iter.Seq[[]int] {
	return func(yield func([]int) bool) {
		if n <= manyOps {
			for bits := range 1 << n {
				if !yield(ones(bits, n)) {
					return
				}
			}
			return
		}
		for end := range n + 1 {
			if !yield(without(end, -1)) {
				return
			}
			for skip := range end - 1 {
				if !yield(without(end, skip)) {
					return
				}
			}
		}
	}
}

// sectorSets returns the subsets of n sectors described by CrashImages.
func sectorSets(n int) [][]int {
	var out [][]int
	if n <= manyOps {
		for bits := 1; bits < 1<<n-1; bits++ {
			out = append(out, ones(bits, n))
		}
		return out
	}
	for i := range n {
		out = append(out, []int{i}, without(n, i))
	}
	return out
}

func ones(bits, n int) []int {
	var set []int
	for i := range n {
		if bits&(1<<i) != 0 {
			set = append(set, i)
		}
	}
	return set
}

func without(n, skip int) []int {
	var set []int
	for i := range n {
		if i != skip {
			set = append(set, i)
		}
	}
	return set
}

// image builds a fully durable file system from the two functions. It requires m.mu.
func (m *Mem) image(content func(*inode) []byte, names func(*inode) map[string]*inode) *Mem {
	made := map[*inode]*inode{}
	var build func(at string, n *inode) *inode
	build = func(at string, n *inode) *inode {
		if done, ok := made[n]; ok {
			return done
		}
		c := &inode{isDir: n.isDir, name: at, modified: n.modified}
		made[n] = c
		if !n.isDir {
			c.data = slices.Clone(content(n))
			c.durable = slices.Clone(c.data)
			return c
		}
		c.names, c.durableNames = map[string]*inode{}, map[string]*inode{}
		below := names(n)
		for _, name := range slices.Sorted(maps.Keys(below)) {
			child := build(path.Join(at, name), below[name])
			c.names[name], c.durableNames[name] = child, child
		}
		return c
	}
	out := &Mem{root: build("", m.root), capacity: m.capacity}
	out.used = out.root.size()
	return out
}
