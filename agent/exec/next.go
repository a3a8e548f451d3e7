package exec

import (
	"errors"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/model"
)

// RetryAfter is the delay before a verb is retried after a temporary error.
const RetryAfter = time.Second

// Step is one decision of Next.
type Step struct {
	// Status is the task's new status. If nothing changed, it is the pointer passed to Next.
	Status *api.TaskStatus
	// Verb is the operation to run, or None.
	Verb Verb
	// After is the delay before running Verb.
	After time.Duration
	// Again asks for another call at once, with no outcome. It is never set
	// together with Verb.
	Again bool
}

// Next returns the task's new status and the next verb, given its current status and the outcome
// of the previous verb. It ignores task.Status and uses now only for timestamps.
//
// The state never moves backwards. An outcome that no longer applies to the state, because the
// task changed while the verb ran, is ignored.
func Next(now time.Time, task *api.Task, status *api.TaskStatus, outcome Outcome) Step {
	m := stateMachine{now: now, desired: task.GetDesiredState(), status: status}
	if outcome.Verb != None {
		if step, done := m.applyOutcome(outcome); done {
			return step
		}
	}
	return m.proceed()
}

type stateMachine struct {
	now     time.Time
	desired api.TaskState
	status  *api.TaskStatus
}

func (m stateMachine) state() api.TaskState { return m.status.GetState() }

func (m stateMachine) stopping() bool { return m.desired >= api.TaskState_SHUTDOWN }

// proceed chooses the next step from the current and desired states.
func (m stateMachine) proceed() Step {
	switch state := m.state(); {
	case m.stopping():
		if model.Terminal(state) {
			return Step{Status: m.status}
		}
		return Step{Status: m.status, Verb: Shutdown}
	case state > m.desired:
		return Step{Status: m.status}
	case state <= api.TaskState_ASSIGNED:
		return Step{Status: m.move(api.TaskState_ACCEPTED, "accepted"), Again: true}
	case state == api.TaskState_ACCEPTED:
		return Step{Status: m.move(api.TaskState_PREPARING, "preparing"), Verb: Prepare}
	case state == api.TaskState_PREPARING:
		return Step{Status: m.status, Verb: Prepare}
	case state == api.TaskState_READY && m.desired > api.TaskState_READY:
		return Step{Status: m.move(api.TaskState_STARTING, "starting"), Verb: Start}
	case state == api.TaskState_STARTING:
		return Step{Status: m.status, Verb: Start}
	case state == api.TaskState_RUNNING:
		return Step{Status: m.status, Verb: Wait}
	}
	return Step{Status: m.status}
}

// applyOutcome returns the step that follows from outcome, or false if the outcome is ignored.
func (m stateMachine) applyOutcome(outcome Outcome) (Step, bool) {
	success, message, expected := m.expect(outcome.Verb)
	if !expected {
		return Step{}, false
	}
	err := outcome.Err
	if errors.Is(err, ErrTaskPrepared) || errors.Is(err, ErrTaskStarted) {
		err = nil
	}
	switch {
	case err == nil:
		status := m.move(success, message)
		m.attach(status, outcome)
		return Step{Status: status, Again: true}, true
	case errors.Is(err, ErrNodeStopped):
		status := m.move(api.TaskState_SHUTDOWN, "shutdown")
		status.Err = ErrNodeStopped.Error()
		m.attach(status, outcome)
		return Step{Status: status}, true
	case IsTemporary(err) && m.stopping() && outcome.Verb != Shutdown:
		return Step{}, false // do not retry for a task that is stopping
	case IsTemporary(err):
		status := model.Shallow(m.status)
		status.Err = err.Error()
		m.attach(status, outcome)
		if proto.Equal(status, m.status) {
			status = m.status
		} else {
			status.Timestamp = timestamppb.New(m.now)
		}
		return Step{Status: status, Verb: outcome.Verb, After: RetryAfter}, true
	}
	// The error is permanent.
	failure := api.TaskState_FAILED
	if m.state() < api.TaskState_STARTING {
		failure = api.TaskState_REJECTED
	}
	status := m.move(failure, m.status.GetMessage())
	status.Err = err.Error()
	m.attach(status, outcome)
	return Step{Status: status}, true
}

// expect returns the state after verb succeeds, and whether verb applies to the current state.
func (m stateMachine) expect(verb Verb) (success api.TaskState, message string, expected bool) {
	switch verb {
	case Prepare:
		return api.TaskState_READY, "prepared", m.state() == api.TaskState_PREPARING
	case Start:
		return api.TaskState_RUNNING, "started", m.state() == api.TaskState_STARTING
	case Wait:
		return api.TaskState_COMPLETE, "finished", m.state() == api.TaskState_RUNNING
	case Shutdown:
		return api.TaskState_SHUTDOWN, "shutdown", m.stopping() && !model.Terminal(m.state())
	}
	return 0, "", false
}

// move returns a copy of the status with a new state.
func (m stateMachine) move(state api.TaskState, message string) *api.TaskStatus {
	status := &api.TaskStatus{}
	if m.status != nil {
		status = model.Shallow(m.status)
	}
	status.State = state
	status.Message = message
	status.Err = ""
	status.Timestamp = timestamppb.New(m.now)
	return status
}

// attach adds the container and port status, which exist only from STARTING on.
func (m stateMachine) attach(status *api.TaskStatus, outcome Outcome) {
	if m.state() < api.TaskState_STARTING {
		return
	}
	container := outcome.Container
	if code, ok := outcome.exitCode(); ok && int(container.GetExitCode()) != code {
		if container == nil {
			container = status.GetContainer()
		}
		if container == nil {
			container = &api.ContainerStatus{}
		}
		container = model.Shallow(container)
		container.ExitCode = int32(code)
	}
	if container != nil {
		status.RuntimeStatus = &api.TaskStatus_Container{Container: container}
	}
	if outcome.Ports != nil {
		status.PortStatus = outcome.Ports
	}
}
