package model

import (
	"skep/api"
)

// The tasks of one generation of a project's service pass their container's files on. Any change of the task spec
// begins a generation, except for a restart.

// restartStep is what a restart adds to ForceUpdate. Every client adds 1 to force an update, so the remainder counts those.
const restartStep = 1 << 20

// Restart changes spec so that its tasks are replaced. Those of a project stay in their generation.
func Restart(spec *api.ServiceSpec) {
	if IsProjectDaemon(spec) {
		spec.Task.ForceUpdate += restartStep
		return
	}
	spec.Task.ForceUpdate++
}

// SameGeneration reports whether two task specs differ at most by restarts, registry credentials and placement.
func SameGeneration(a, b *api.TaskSpec) bool {
	if a == b {
		return true
	}
	if a == nil || b == nil || a.ForceUpdate%restartStep != b.ForceUpdate%restartStep {
		return false
	}
	a = Shallow(a)
	a.ForceUpdate = b.ForceUpdate
	a.Placement = b.Placement
	return SameTask(a, b)
}

// TasksOfSameGeneration is [SameGeneration] for two tasks. It also compares their ports, once both have been allocated.
func TasksOfSameGeneration(a, b *api.Task) bool {
	allocated := a.GetEndpoint() != nil && b.GetEndpoint() != nil
	if allocated && !sameEndpoint(a.GetEndpoint().GetSpec(), b.GetEndpoint().GetSpec()) {
		return false
	}
	return SameGeneration(a.GetSpec(), b.GetSpec())
}

// onlyRestarts reports whether the latest update of s is a restart.
func onlyRestarts(s *api.Service) bool {
	current, previous := s.GetSpec(), s.GetPreviousSpec()
	if current.GetTask().GetForceUpdate() == previous.GetTask().GetForceUpdate() {
		return false
	}
	return SameGeneration(current.GetTask(), previous.GetTask()) && sameEndpoint(current.GetEndpoint(), previous.GetEndpoint())
}
