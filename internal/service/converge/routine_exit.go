package converge

import (
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
)

// Queue consumers often exit with status 0 after some time or some jobs, and rely on their restart policy.

// minRoutineRun is how long the container of a queue consumer must run for its exit to be routine.
const minRoutineRun = 30 * time.Second

// Exit is the end of a task, as the leader is about to store it.
type Exit struct {
	// Before and After are the task without and with the status that ends it.
	Before, After *api.Task
	// Check is what the task's engine has recorded. It is nil unless a paired swarmd has answered in time.
	Check *skep.NodeCheck
}

// IsRoutine reports whether e is the exit of a queue consumer by design. spec is that of the task's service.
func (e Exit) IsRoutine(spec *api.ServiceSpec) bool {
	if model.Terminal(e.Before.GetStatus().GetState()) {
		return false // an engine repeats its statuses in each session
	}
	succeeded := e.After.GetStatus().GetState() == api.TaskState_COMPLETE && model.EndedByItself(e.After)
	if !succeeded || !isQueueConsumer(spec) {
		return false
	}
	return !e.mayBeUnhealthy() && e.runTime() >= minRoutineRun
}

// mayBeUnhealthy is needed because an engine reports a task as complete if it has stopped it as unhealthy.
func (e Exit) mayBeUnhealthy() bool {
	if e.Check == nil {
		return HasHealthCheck(&api.ServiceSpec{Task: e.After.GetSpec()})
	}
	neverPassed := e.Check.Output != "" && !passedCheck(e.Before)
	return e.Check.Killed || neverPassed
}

// runTime returns how long the container ran at least. That excludes the pull and any wait before its start.
func (e Exit) runTime() time.Duration {
	if recorded := e.Check.GetRunTime(); recorded != nil {
		return recorded.AsDuration()
	}
	// Both times are from the node's clock, so a late report does not lengthen the run.
	started, ended := e.Before.GetStatus().GetTimestamp(), e.After.GetStatus().GetTimestamp()
	if !passedCheck(e.Before) || started == nil {
		return 0
	}
	return ended.AsTime().Sub(started.AsTime())
}

// passedCheck reports whether its engine has reported t as running. It also does that, but without a process, for
// a container that has exited with status 0 before it became healthy.
func passedCheck(t *api.Task) bool {
	reported := t.GetStatus().GetState() == api.TaskState_RUNNING || state.KeptStarting(t)
	return reported && t.GetStatus().GetContainer().GetPid() != 0
}

// isQueueConsumer reports whether spec is a project's service that is always restarted, and has no site and no published port.
func isQueueConsumer(spec *api.ServiceSpec) bool {
	if !model.IsProjectDaemon(spec) {
		return false
	}
	if policy := state.RestartPolicy(spec); policy != nil && policy.Condition != api.RestartPolicy_ANY {
		return false
	}
	return !HasRouterLabel(spec) && !publishesPort(spec)
}

func publishesPort(spec *api.ServiceSpec) bool {
	onLoopback, _ := state.LoopbackPorts(spec.GetTask()) // a stored spec is valid
	onOneAddress := state.HostSettingsOf(spec.GetTask()).Ports
	return len(spec.GetEndpoint().GetPorts())+len(onLoopback)+len(onOneAddress) > 0
}
