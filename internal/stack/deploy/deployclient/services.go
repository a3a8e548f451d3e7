package deployclient

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/project/compose"
	"skep/internal/service/depends"
)

func nameOf(s compose.Service) string { return s.Spec.GetAnnotations().GetName() }

func imageOf(spec *api.ServiceSpec) string { return spec.GetTask().GetContainer().GetImage() }

// imageInFiles returns the image as the files name it, also after it has been pinned or built.
func imageInFiles(spec *api.ServiceSpec) string {
	return spec.GetAnnotations().GetLabels()[compose.ImageLabel]
}

func loginOf(spec *api.ServiceSpec) string {
	return spec.GetTask().GetContainer().GetPullOptions().GetRegistryAuth()
}

// serviceKey returns the name that a service has in the files.
func serviceKey(stack, name string) string { return strings.TrimPrefix(name, stack+"_") }

// specOf returns the spec of a service that is in the list.
func specOf(services []compose.Service, name string) *api.ServiceSpec {
	i := slices.IndexFunc(services, func(s compose.Service) bool { return nameOf(s) == name })
	return services[i].Spec
}

// cloneServices returns services whose specs the caller may change.
func cloneServices(services []compose.Service) []compose.Service {
	clones := slices.Clone(services)
	for i, s := range services {
		clones[i].Spec = proto.CloneOf(s.Spec)
	}
	return clones
}

func setPlatforms(spec *api.ServiceSpec, platforms []*api.Platform) {
	if spec.Task.Placement == nil {
		spec.Task.Placement = &api.Placement{}
	}
	spec.Task.Placement.Platforms = platforms
}

// stagesOf returns the length of each service's longest chain of dependencies.
func stagesOf(services []compose.Service) map[string]uint32 {
	dependencies := map[string][]compose.Dependency{}
	for _, s := range services {
		dependencies[nameOf(s)] = s.DependsOn
	}
	stages := map[string]uint32{}
	var visit func(name string) uint32
	visit = func(name string) uint32 {
		unvisited := dependencies[name]
		delete(dependencies, name)
		for _, d := range unvisited {
			stages[name] = max(visit(d.Service)+1, stages[name])
		}
		return stages[name]
	}
	for _, s := range services {
		visit(nameOf(s))
	}
	return stages
}

// awaitedToComplete returns the names of the services that another one waits to complete.
func awaitedToComplete(services []compose.Service) map[string]bool {
	awaited := map[string]bool{}
	for _, s := range services {
		for _, d := range s.DependsOn {
			if d.Condition == compose.Completed {
				awaited[d.Service] = true
			}
		}
	}
	return awaited
}

func wireDependencies(s compose.Service) (dependencies []*skep.StackDependency) {
	for _, d := range s.DependsOn {
		dependencies = append(dependencies, &skep.StackDependency{Service: d.Service, Condition: string(d.Condition), Optional: d.Optional, Restart: d.Restart})
	}
	return dependencies
}

// TargetsWithDependencies names the services of a stack that the command names, and those on which they depend.
func TargetsWithDependencies(stack *compose.Stack) []string {
	graph := depends.Graph{}
	for _, s := range stack.Services {
		graph[nameOf(s)] = wireDependencies(s)
	}
	return graph.WithDependencies(stack.Targets)
}
