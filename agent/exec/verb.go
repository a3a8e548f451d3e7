package exec

import (
	"context"
	"errors"

	"skep/api"
)

// Verb is one of a Controller's operations that Next asks for.
type Verb uint8

// The verbs that Next returns. The agent itself decides when to call Terminate and Remove.
const (
	None Verb = iota
	Prepare
	Start
	Wait
	Shutdown
)

// String returns the verb in lower case.
func (v Verb) String() string {
	switch v {
	case Prepare:
		return "prepare"
	case Start:
		return "start"
	case Wait:
		return "wait"
	case Shutdown:
		return "shutdown"
	}
	return "none"
}

// Outcome is the result of a verb. The zero value means that no verb has finished since the last
// call to Next.
type Outcome struct {
	Verb Verb
	Err  error
	// Container and Ports are the controller's status after the verb, nil when it
	// has none.
	Container *api.ContainerStatus
	Ports     *api.PortStatus
}

// Do runs verb. If the caller cancels it, Do returns the zero Outcome so that Next does not apply
// the retry delay.
func Do(ctx context.Context, c Controller, verb Verb) Outcome {
	out := Outcome{Verb: verb}
	switch verb {
	case Prepare:
		out.Err = c.Prepare(ctx)
	case Start:
		out.Err = c.Start(ctx)
	case Wait:
		out.Err = c.Wait(ctx)
	case Shutdown:
		out.Err = c.Shutdown(ctx)
	}
	if errors.Is(ctx.Err(), context.Canceled) && errors.Is(out.Err, context.Canceled) {
		return Outcome{}
	}
	// Status is best effort: an error here does not fail the verb.
	ctx = context.WithoutCancel(ctx)
	if s, ok := c.(ContainerStatuser); ok {
		if status, err := s.ContainerStatus(ctx); err == nil {
			out.Container = status
		}
	}
	if s, ok := c.(PortStatuser); ok {
		if status, err := s.PortStatus(ctx); err == nil {
			out.Ports = status
		}
	}
	return out
}

func (o Outcome) exitCode() (int, bool) {
	if exit, ok := errors.AsType[*ExitError](o.Err); ok {
		return exit.Code, true
	}
	return 0, false
}
