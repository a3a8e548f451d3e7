package nodelink

import (
	"context"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state/pair"
	"skep/model"
)

// HeldTask is a one-off task on this node that is prepared but not started.
type HeldTask interface {
	// Attach connects to the streams that the task will have. It returns ErrNotHeld if the task has
	// started. The caller must close the result, which ends an interactive task or keeps it from
	// starting. Any other task runs on.
	Attach(ctx context.Context, streams *skep.TaskStreams) (Process, error)
}

// ErrNotHeld is the error for a task whose first output may be gone.
var ErrNotHeld = model.Errorf(model.Precondition,
	"the task started before swarmctl was attached to it, so its first output may be lost")

// Interactive reports whether a task depends on its session.
func Interactive(streams *skep.TaskStreams) bool {
	return streams.GetStdin() || streams.GetTerminal() != nil
}

// NeedsInputShim reports whether a task's input must be able to end. On a terminal, Ctrl-D does that.
func NeedsInputShim(streams *skep.TaskStreams) bool {
	return streams.GetStdin() && streams.GetTerminal() == nil
}

// CheckAttach returns an Unimplemented error if the store shows that a machine cannot attach to a task
// of that spec. The error continues a sentence about the node.
func CheckAttach(m pair.Machine, spec *api.TaskSpec) error {
	var reason string
	switch version := m.Swarmd.GetDescription().GetEngine().GetEngineVersion(); {
	case !model.RunsSwarmd(m.Swarmd):
		reason = "it runs a Docker Engine without swarmd: install Skep there and pair the two"
	case m.Swarmd.GetStatus().GetState() == api.NodeStatus_DOWN:
		reason = "its swarmd is down: start it"
	case spec.GetContainer() != nil && m.Engine.GetId() == m.Swarmd.GetId(): // a worker of 0.13.0 or earlier
		reason = "its executor cannot reach into tasks: start swarmd with --engine instead of --executor docker"
	case strings.HasPrefix(version, "0.1."), strings.HasPrefix(version, "0.2."): // later versions answer for themselves
		reason = "its swarmd is too old: upgrade it"
	default:
		return nil
	}
	return model.Errorf(model.Unimplemented, "%s", reason)
}
