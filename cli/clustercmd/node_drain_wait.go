package clustercmd

import (
	"context"
	"maps"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/datacmd"
	"skep/cli/output"
	"skep/internal/service/describe"
	"skep/internal/sys/escape"
)

// recoveryWait is how long a drain waits for a service that is down. A replacement may fail once on its new node, or
// have to wait for the volume of its predecessor.
const recoveryWait = 30 * time.Second

// drainWatch follows the drain of one node.
type drainWatch struct {
	control     api.ControlClient
	maintenance skep.MaintenanceClient
	node        *api.Node

	moves []*skep.TaskMove
	// seen has the IDs of the tasks of this drain. The node's history also has those of earlier ones.
	seen map[string]bool
	// tried has the name of a task for each service that the drain has tried to move, by the service's ID. Failed
	// replacements soon push such a task out of the history.
	tried map[string]string
	// down has those names whose service has no running task, once the node is empty.
	down      []string
	downSince time.Time
}

func newDrainWatch(control api.ControlClient, maintenance skep.MaintenanceClient, n *api.Node) *drainWatch {
	return &drainWatch{control: control, maintenance: maintenance, node: n, seen: map[string]bool{}, tried: map[string]string{}}
}

// awaitDrain waits until the node runs no task. It warns about tasks that were stopped without a replacement.
func awaitDrain(ctx context.Context, a *command.App, w *drainWatch, flags datacmd.TaskMoveFlags) error {
	if _, err := w.poll(ctx); err != nil {
		return err
	}
	name := command.NodeName(w.node)
	err := a.Poller.Await(ctx, command.Operation{
		Name: name, What: "node " + name + " to drain", See: "swarmctl node drain --wait " + name,
		Flags: flags.WaitFor(w.moves), Poll: w.poll,
	})
	if err != nil {
		return err
	}
	warned := map[string]bool{}
	for _, m := range w.moves {
		a.Warn(m.Warnings...)
		if m.State == skep.TaskMove_UNREPLACED && !warned[m.Name] {
			warned[m.Name] = true
			a.Warn(m.Name + " was stopped and is not running elsewhere: " + m.Reason)
		}
	}
	return nil
}

func (w *drainWatch) poll(ctx context.Context) (output.Step, error) {
	r, err := w.maintenance.ListMoves(ctx, &skep.ListMovesRequest{NodeId: w.node.Id})
	if err != nil {
		return output.Step{}, err
	}
	w.moves = r.Moves
	for _, m := range w.moves {
		if datacmd.IsUnfinishedMove(m) {
			w.seen[m.TaskId] = true
		}
		if m.Movable && m.State != skep.TaskMove_DONE {
			w.tried[m.ServiceId] = m.Name
		}
	}
	progress := datacmd.TaskMoveProgress(w.moves, len(w.seen))
	if !progress.Reached {
		return progress, nil
	}
	var isStarting bool
	if w.down, isStarting, err = w.findDown(ctx); err != nil {
		return output.Step{}, err
	}
	if len(w.down) == 0 {
		return progress, nil
	}
	if w.downSince.IsZero() {
		w.downSince = time.Now()
	}
	progress.Reached = time.Since(w.downSince) >= recoveryWait && !isStarting
	progress.Text = "waiting for " + describe.FirstFew(w.down) + " to start on another node"
	return progress, nil
}

// findDown returns the names in w.tried whose service should run, and does not. isStarting is set while one of those
// is starting a task, which may be slow.
func (w *drainWatch) findDown(ctx context.Context) (names []string, isStarting bool, _ error) {
	if len(w.tried) == 0 {
		return nil, false, nil
	}
	filters := &api.ListTasksRequest_Filters{ServiceIds: slices.Collect(maps.Keys(w.tried))}
	listed, err := w.control.ListTasks(ctx, &api.ListTasksRequest{Filters: filters})
	if err != nil {
		return nil, false, err
	}
	shouldRun, starts, runs := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, t := range listed.GetTasks() {
		if t.GetDesiredState() != api.TaskState_REMOVE {
			shouldRun[t.ServiceId] = true
		}
		if t.GetDesiredState() != api.TaskState_RUNNING {
			continue
		}
		switch t.GetStatus().GetState() {
		case api.TaskState_RUNNING:
			runs[t.ServiceId] = true
		case api.TaskState_PREPARING, api.TaskState_STARTING:
			starts[t.ServiceId] = true
		}
	}
	for id, name := range w.tried {
		if shouldRun[id] && !runs[id] {
			names = append(names, name)
			isStarting = isStarting || starts[id]
		}
	}
	slices.Sort(names)
	return names, isStarting, nil
}

// failure returns the error of a drain that has left a service down, or nil.
func (w *drainWatch) failure() error {
	if len(w.down) == 0 {
		return nil
	}
	name := command.NodeName(w.node)
	return command.Exitf(command.ExitFailed, "node %s is drained, but %s did not start on another node. "+
		"'swarmctl cluster health' says why. To end the drain, run 'swarmctl node activate %s'",
		name, describe.FirstFew(w.down), escape.Argument(name))
}
