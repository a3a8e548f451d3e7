package pair

import (
	"slices"

	"skep/api"
	"skep/internal/state"
)

// Needs is what the leader knows about the needs of tasks with host settings on one engine.
type Needs struct {
	// Met decides where such tasks are placed. It keeps what a service on the node needs, even while that is Missing.
	Met, Missing state.NeedSet
}

// Lacks returns the needs of spec for which a task cannot be placed on n.
func Lacks(n *api.Node, spec *api.TaskSpec) []state.Need { return LacksOf(n, state.NeedsOf(spec)) }

// LacksOf returns those of some needs for which a task cannot be placed on n.
func LacksOf(n *api.Node, needs []state.Need) []state.Need {
	return slices.DeleteFunc(slices.Clone(needs), state.NeedSet(labels(n)[state.PairNeedsMetLabel]).Has)
}

// LacksNow is like [Lacks], and includes what n has had but is missing now.
func LacksNow(n *api.Node, spec *api.TaskSpec) []state.Need {
	met, missing := state.NeedSet(labels(n)[state.PairNeedsMetLabel]), state.NeedSet(labels(n)[state.PairNeedsMissingLabel])
	return slices.DeleteFunc(state.NeedsOf(spec), func(need state.Need) bool { return met.Has(need) && !missing.Has(need) })
}
