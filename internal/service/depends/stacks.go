package depends

import (
	"slices"

	"skep/api"
	"skep/model"
	"skep/store"
)

// Stacks reads the graph of each stack in one snapshot at most once.
type Stacks struct {
	s      *store.Snapshot
	graphs map[string]Graph
}

// In returns the stacks of a snapshot.
func In(s *store.Snapshot) *Stacks { return &Stacks{s: s, graphs: map[string]Graph{}} }

// Of returns the graph of the stack of a service, which is empty if it has none.
func (x *Stacks) Of(svc *api.Service) Graph {
	return x.graph(svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel])
}

func (x *Stacks) graph(stack string) Graph {
	if _, read := x.graphs[stack]; !read && stack != "" {
		x.graphs[stack] = Of(x.s, stack)
	}
	return x.graphs[stack]
}

// Awaited takes the tasks that have yet to stop, and returns those that must have stopped before t is told to.
func (x *Stacks) Awaited(t *api.Task, unstopped []*api.Task) []*api.Task {
	own := x.serviceOf(t)
	g := x.graph(own.GetLabels()[model.StackLabel])
	if len(g) == 0 {
		return nil
	}
	names := []string{own.GetName()}
	for _, other := range unstopped {
		names = append(names, x.serviceOf(other).GetName())
	}
	first := g.StopOrder(names)[own.GetName()]
	// Only swarmctl rejects a cycle, whose services would wait for each other for ever.
	needed := g.WithDependencies([]string{own.GetName()})
	first = slices.DeleteFunc(first, func(name string) bool { return slices.Contains(needed, name) })
	return slices.DeleteFunc(slices.Clone(unstopped), func(other *api.Task) bool {
		return !slices.Contains(first, x.serviceOf(other).GetName())
	})
}

// serviceOf returns the name and labels of the service of t, which may have been removed.
func (x *Stacks) serviceOf(t *api.Task) *api.Annotations {
	if svc, exists := x.s.Services.Get(t.GetServiceId()); exists {
		return svc.GetSpec().GetAnnotations()
	}
	return t.GetServiceAnnotations()
}
