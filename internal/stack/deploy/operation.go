package deploy

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
)

// conditionStopped orders a stop. Like any unknown condition, it is met once the service has converged.
const conditionStopped = "service_stopped"

// Member is a deployed service of a stack.
type Member struct {
	Spec *api.ServiceSpec
	// Status is the one that it would have if it were not stopped.
	Status *skep.ServiceConvergence
}

// hasCompleted reports whether m has done its work, so that there is nothing to stop or start.
func (m Member) hasCompleted() bool {
	if state.Scheduled(m.Spec) || state.StackStopped(m.Spec) {
		return false
	}
	return m.Status.Completed > 0 && m.Status.Completed >= m.Status.Desired
}

// runsOnce reports whether only a deploy may run m.
func (m Member) runsOnce(order Dependencies) bool {
	if state.Scheduled(m.Spec) {
		return false
	}
	return model.Job(m.Spec) || order.awaitCompletion(m.Spec.Annotations.Name)
}

func (m Member) needsNewTasks(operation skep.StackDeploy_Operation) bool {
	switch {
	case operation == skep.StackDeploy_STOP, state.Scheduled(m.Spec):
		return false
	case m.Status.GivenUp > 0:
		return true
	}
	return operation == skep.StackDeploy_RESTART && !state.StackStopped(m.Spec)
}

// Dependencies holds the depends_on of each service by name.
type Dependencies map[string][]*skep.StackDependency

// PlanOperation returns the services that a stop, a start or a restart writes, each with the spec that it gets.
func PlanOperation(operation skep.StackDeploy_Operation, members []Member, order Dependencies) (services []*skep.StackService, warnings []string) {
	stops, byName := operation == skep.StackDeploy_STOP, map[string]*skep.StackService{}
	for _, m := range members {
		name := m.Spec.Annotations.Name
		if m.hasCompleted() {
			continue
		}
		if !stops && m.runsOnce(order) {
			if state.StackStopped(m.Spec) {
				warnings = append(warnings, name+" had not completed when the stack was stopped; deploy the stack to run it")
			}
			continue
		}
		spec := proto.CloneOf(state.WithStackStopped(m.Spec, stops))
		if m.needsNewTasks(operation) {
			spec.Task.ForceUpdate++
		}
		byName[name] = &skep.StackService{Spec: spec}
		services = append(services, byName[name])
	}
	for _, s := range services {
		name := s.Spec.Annotations.Name
		for _, d := range order.among(byName, name, map[string]bool{}) {
			if other := byName[d.Service]; stops {
				other.DependsOn = append(other.DependsOn, &skep.StackDependency{Service: name, Condition: conditionStopped})
			} else {
				s.DependsOn = append(s.DependsOn, d)
			}
		}
	}
	return services, warnings
}

// WithDependencies returns the named services, and all that they depend on.
func (all Dependencies) WithDependencies(names []string) []string {
	names = slices.Clone(names)
	for i := 0; i < len(names); i++ {
		for _, d := range all[names[i]] {
			if !slices.Contains(names, d.Service) {
				names = append(names, d.Service)
			}
		}
	}
	return names
}

func (all Dependencies) awaitCompletion(name string) bool {
	awaits := func(d *skep.StackDependency) bool { return d.Service == name && d.Condition == conditionCompleted }
	for _, dependencies := range all {
		if slices.ContainsFunc(dependencies, awaits) {
			return true
		}
	}
	return false
}

// among returns the dependencies of a service on the written ones. It follows the others, such as a migration
// between an application and its database.
func (all Dependencies) among(written map[string]*skep.StackService, name string, visited map[string]bool) (found []*skep.StackDependency) {
	visited[name] = true
	for _, d := range all[name] {
		if written[d.Service] != nil {
			found = append(found, d)
		} else if !visited[d.Service] {
			found = append(found, all.among(written, d.Service, visited)...)
		}
	}
	return found
}
