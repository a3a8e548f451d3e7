package scheduler

import (
	"cmp"
	"encoding/binary"
	"strings"
)

// branch is a min-heap of nodes or of child branches.
type branch struct {
	entries []entry
	tasks   int32 // tasks of the service on all nodes of the branch
	parent  int32 // index of the parent branch
	at      int32 // 1-based position in the parent's heap; 0 if no node fits
}

// entry is a heap element with its sort keys inline: a node, or a branch represented by its best node.
type entry struct {
	load   uint64 // packed: failures, tasks of the service, total tasks
	cpu    int64  // free
	mem    int64
	id     uint64 // prefix of the node ID
	index  int32  // node index
	branch int32  // 0 for a node
	tasks  int32  // tasks of the service in the branch
}

// position locates a node in a ranking.
type position struct {
	leaf  int32
	at    int32 // 1-based position in the leaf's heap; 0 if absent
	tasks int32 // tasks of the service on the node, as counted in its branches
	stale bool
}

const (
	arity = 4 // a 4-ary heap is shallow and keeps siblings adjacent

	loadBits    = 28
	maxLoad     = 1<<loadBits - 1
	maxFailures = 1<<(64-2*loadBits) - 1
)

// entryOf returns the heap entry for n, which runs the given number of the service's tasks.
func (v *view) entryOf(r *ranking, n *node, tasks int32) entry {
	e := entry{id: prefix(n.id), index: int32(n.index)}
	if r.order.binpack { // fullest first, then most tasks
		e.load = (maxLoad-uint64(n.Utilization()*maxLoad))<<loadBits | (maxLoad - uint64(min(n.active, maxLoad)))
	} else {
		e.cpu, e.mem = n.FreeCPU(), n.FreeMemory()
		e.load = uint64(min(tasks, maxLoad))<<loadBits | uint64(min(n.active, maxLoad))
	}
	if r.req != nil {
		if f := v.failures.count(r.group, n.id, v.now); f >= failureThreshold {
			e.load |= uint64(min(f, maxFailures)) << (2 * loadBits)
		}
	}
	if n.stopping {
		e.load |= maxFailures << (2 * loadBits)
	}
	return e
}

// prefix returns the first 8 bytes of id as an integer with the same ordering.
func prefix(id string) uint64 {
	var b [8]byte
	copy(b[:], id)
	return binary.BigEndian.Uint64(b[:])
}

// compare orders entries, best first. Branches compare by failures, then task count, then best node.
func (v *view) compare(a, b *entry) int {
	switch {
	case a.tasks != b.tasks && a.load>>(2*loadBits) == b.load>>(2*loadBits):
		return cmp.Compare(a.tasks, b.tasks)
	case a.load != b.load:
		return cmp.Compare(a.load, b.load)
	case a.cpu != b.cpu:
		return cmp.Compare(b.cpu, a.cpu)
	case a.mem != b.mem:
		return cmp.Compare(b.mem, a.mem)
	case a.id != b.id:
		return cmp.Compare(a.id, b.id)
	}
	return strings.Compare(v.nodes[a.index].id, v.nodes[b.index].id)
}

// count sets a node's task count and adjusts the totals of its ancestors.
func (r *ranking) count(s *position, tasks int32) {
	more := tasks - s.tasks
	if s.tasks = tasks; more == 0 {
		return
	}
	for k := s.leaf; k > 0; k = r.branches[k].parent {
		r.branches[k].tasks += more
	}
}

// propagate updates the entries for branch k and its ancestors after a change in k.
func (r *ranking) propagate(v *view, k int32) {
	for ; k > 0; k = r.branches[k].parent {
		branch := &r.branches[k]
		e, ok := branch.best(k)
		switch {
		case !ok:
			r.remove(v, branch.parent, &branch.at)
		case branch.at > 0 && r.branches[branch.parent].entries[branch.at-1] == e:
			return
		default:
			r.put(v, branch.parent, &branch.at, e)
		}
	}
}

// best returns the entry that represents k in its parent, or false if k is empty.
func (k *branch) best(number int32) (entry, bool) {
	if len(k.entries) == 0 {
		return entry{}, false
	}
	e := k.entries[0]
	e.branch, e.tasks = number, k.tasks
	return e, true
}
