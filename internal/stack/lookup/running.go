package lookup

import (
	"slices"
	"strings"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// KeepsRunning reports whether the named service exists, is neither a job nor stopped, and has a task that has not ended.
func KeepsRunning(s *store.Snapshot, name string) bool {
	v, exists := s.Services.Named(name)
	if !exists || model.Job(v.Spec) || state.StackStopped(v.Spec) {
		return false
	}
	return slices.ContainsFunc(slices.Collect(s.TasksOf(v.Id)), Live)
}

// NodesOf returns the nodes to which the current tasks of v are assigned, sorted by ID. v may be nil.
func NodesOf(s *store.Snapshot, v *api.Service) (nodes []*api.Node) {
	if v == nil {
		return nil
	}
	for t := range s.TasksOf(v.Id) {
		n, exists := s.Nodes.Get(t.NodeId)
		if exists && model.Wanted(t.DesiredState) && !slices.Contains(nodes, n) {
			nodes = append(nodes, n)
		}
	}
	slices.SortFunc(nodes, func(a, b *api.Node) int { return strings.Compare(a.Id, b.Id) })
	return nodes
}
