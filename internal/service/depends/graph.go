package depends

import (
	"maps"
	"slices"

	"skep/api/skep"
	"skep/store"
	"skep/store/revision"
)

// Graph holds the depends_on of each service of a stack by name.
type Graph map[string][]*skep.StackDependency

// Of reads the newest revision of a stack whose content was kept. A stack without one has no order.
func Of(s *store.Snapshot, stack string) Graph {
	g := Graph{}
	for _, r := range slices.Backward(revision.List(s, stack)) {
		content, err := revision.Content(s, stack, r)
		if err != nil {
			continue
		}
		for _, service := range content.Services {
			g[service.GetSpec().GetAnnotations().GetName()] = service.DependsOn
		}
		break
	}
	return g
}

// WithDependencies returns the named services, and all that they depend on.
func (g Graph) WithDependencies(names []string) []string {
	names = slices.Clone(names)
	for i := 0; i < len(names); i++ {
		for _, d := range g[names[i]] {
			if !slices.Contains(names, d.Service) {
				names = append(names, d.Service)
			}
		}
	}
	return names
}

// RestartedWith returns the further services that restart after the named ones because of "restart: true", directly or
// through others. It leaves out those that mayRestart refuses, and what would only follow them.
func (g Graph) RestartedWith(names []string, mayRestart func(name string) bool) []string {
	all, candidates := slices.Clone(names), slices.Sorted(maps.Keys(g))
	for i := 0; i < len(all); i++ {
		follows := func(d *skep.StackDependency) bool { return d.Restart && d.Service == all[i] }
		for _, name := range candidates {
			if slices.Contains(all, name) || !slices.ContainsFunc(g[name], follows) {
				continue
			}
			if mayRestart(name) {
				all = append(all, name)
			}
		}
	}
	return all[len(names):]
}

// Needed returns all that a service depends on, directly or through others.
func (g Graph) Needed(name string) []string { return g.WithDependencies([]string{name})[1:] }

// AwaitsCompletionOf reports whether some service waits for the named one to complete.
func (g Graph) AwaitsCompletionOf(name string) bool {
	awaits := func(d *skep.StackDependency) bool {
		return d.Service == name && d.Condition == "service_completed_successfully"
	}
	for _, dependencies := range g {
		if slices.ContainsFunc(dependencies, awaits) {
			return true
		}
	}
	return false
}

// Among returns the dependencies of each of some services on the others. It follows the dependencies of those that are
// not among them, such as a migration between an application and its database.
func (g Graph) Among(names []string) Graph {
	selected := map[string]bool{}
	for _, name := range names {
		selected[name] = true
	}
	among := Graph{}
	for name := range selected {
		among[name] = g.nearest(selected, name, map[string]bool{})
	}
	return among
}

func (g Graph) nearest(selected map[string]bool, name string, visited map[string]bool) (found []*skep.StackDependency) {
	visited[name] = true
	for _, d := range g[name] {
		if selected[d.Service] {
			found = append(found, d)
		} else if !visited[d.Service] {
			found = append(found, g.nearest(selected, d.Service, visited)...)
		}
	}
	return found
}

// StopOrder takes the services that have yet to stop. For each, it returns those that must have stopped before it is told to.
func (g Graph) StopOrder(names []string) map[string][]string {
	among, first := g.Among(names), map[string][]string{}
	for _, name := range names {
		for _, d := range among[name] {
			if !slices.Contains(first[d.Service], name) {
				first[d.Service] = append(first[d.Service], name)
			}
		}
	}
	return first
}
