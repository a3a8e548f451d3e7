package deploy

import (
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/depends"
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
func (m Member) runsOnce(order depends.Graph) bool {
	if state.Scheduled(m.Spec) {
		return false
	}
	return model.Job(m.Spec) || order.AwaitsCompletionOf(m.Spec.Annotations.Name)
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

// PlanOperation returns the services that a stop, a start or a restart writes, each with the spec that it gets.
func PlanOperation(operation skep.StackDeploy_Operation, members []Member, order depends.Graph) (services []*skep.StackService, warnings []string) {
	stops, byName := operation == skep.StackDeploy_STOP, map[string]*skep.StackService{}
	var names []string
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
			model.Restart(spec)
		}
		byName[name] = &skep.StackService{Spec: spec}
		services = append(services, byName[name])
		names = append(names, name)
	}
	if stops {
		for name, dependents := range order.StopOrder(names) {
			for _, dependent := range dependents {
				byName[name].DependsOn = append(byName[name].DependsOn, &skep.StackDependency{Service: dependent, Condition: conditionStopped})
			}
		}
		return services, warnings
	}
	for name, dependencies := range order.Among(names) {
		byName[name].DependsOn = dependencies
	}
	return services, warnings
}
