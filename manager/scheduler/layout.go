package scheduler

import (
	"slices"

	"skep/model"
)

// layout maps nodes to the leaves of a tree with one level per spread preference and one branch per
// label value.
type layout struct {
	levels   []model.Level
	children map[edge]int32 // child branch for each label value
	parent   []int32        // by branch; 0 is the root
	leaf     []int32        // by node index; 0 for a removed node
}

// edge is a parent branch and a label value.
type edge struct {
	branch int32
	value  string
}

// maxLayouts is the size of the layout cache.
const maxLayouts = 4

// layoutOf returns the layout for levels, building it if necessary.
func (v *view) layoutOf(levels []model.Level) *layout {
	if len(levels) == 0 {
		return &layout{parent: []int32{0}}
	}
	for _, l := range v.layouts {
		if slices.Equal(l.levels, levels) {
			return l
		}
	}
	if len(v.layouts) == maxLayouts {
		v.forgetLayout(v.layouts[0])
	}
	l := &layout{levels: levels, children: map[edge]int32{}, parent: []int32{0}, leaf: make([]int32, 0, len(v.nodes))}
	for _, n := range v.nodes {
		if n != nil {
			l.locate(n)
		}
	}
	v.layouts = append(v.layouts, l)
	return l
}

func (v *view) forgetLayout(l *layout) {
	v.layouts = slices.DeleteFunc(v.layouts, func(o *layout) bool { return o == l })
	v.rankings = slices.DeleteFunc(v.rankings, func(b *ranking) bool { return b.layout == l })
}

// relocate updates the layouts after a node change and drops those whose branches are mostly empty.
func (v *view) relocate(n *node) {
	for _, l := range slices.Clone(v.layouts) {
		if l.locate(n); len(l.parent) > 2*len(l.levels)*len(v.nodes)+1 {
			v.forgetLayout(l)
		}
	}
}

func (l *layout) locate(n *node) {
	for len(l.leaf) <= n.index {
		l.leaf = append(l.leaf, 0)
	}
	at := int32(0)
	if n.object != nil {
		for _, level := range l.levels {
			to := edge{at, level.Value(n.object)}
			next, ok := l.children[to]
			if !ok {
				next = int32(len(l.parent))
				l.parent, l.children[to] = append(l.parent, at), next
			}
			at = next
		}
	}
	l.leaf[n.index] = at
}

// leafOf returns the leaf that contains n.
func (l *layout) leafOf(n *node) int32 {
	if n.index >= len(l.leaf) {
		return 0
	}
	return l.leaf[n.index]
}
