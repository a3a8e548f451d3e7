package takeover

import (
	"context"
	"fmt"
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

func isActive(t *api.Task) bool {
	return model.Wanted(t.GetDesiredState()) && model.HoldsResources(t.GetStatus().GetState())
}

// socketTasks returns the tasks on engine that mount its socket, at a default path or at
// the given one.
func socketTasks(s *store.Snapshot, engine *api.Node, socket string) []*api.Task {
	mounts := socketPaths(socket)
	return slices.DeleteFunc(slices.SortedFunc(s.TasksOn(engine.GetId()), model.ByCreation), func(t *api.Task) bool {
		return !isActive(t) || !mounts.Affects(t)
	})
}

// staleTasks returns the recorded stale tasks that are still active.
func staleTasks(s *store.Snapshot) []*api.Task {
	var tasks []*api.Task
	for _, id := range slices.Compact(slices.Sorted(slices.Values(recordOf(s).Stale))) {
		if t, ok := s.Tasks.Get(id); ok && isActive(t) {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// replaceable reports whether stopping t leads to a replacement and repeats no job.
func replaceable(t *api.Task) bool {
	restart := t.GetSpec().GetRestart()
	return t.GetJobIteration() == nil && (restart == nil || restart.GetCondition() != api.RestartPolicy_NONE)
}

func describeRestart(t *api.Task) string {
	if !replaceable(t) {
		return fmt.Sprintf("%s will lose access to the swarm through its Docker socket: it is a job or has restart condition none, so it is not restarted", model.TaskName(t))
	}
	return fmt.Sprintf("%s will restart once: it mounts a manager's Docker socket", model.TaskName(t))
}

// pauseBlockers returns a blocker if engine is paused and has one of the tasks to restart. A
// paused node accepts no replacement, so the restart could leave the service down.
func pauseBlockers(engine *api.Node, tasks []*api.Task) []string {
	i := slices.IndexFunc(tasks, replaceable)
	if i < 0 || engine.GetSpec().GetAvailability() != api.NodeSpec_PAUSE {
		return nil
	}
	return []string{fmt.Sprintf("activate or drain %s: it is paused, and %s must restart because it mounts the Docker socket", nameOf(engine), model.TaskName(tasks[i]))}
}

// replaceStaleTasks restarts the stale tasks one at a time.
func (c command) replaceStaleTasks(ctx context.Context) error {
	for _, t := range staleTasks(c.Store.Read()) {
		if !replaceable(t) {
			continue
		}
		c.report("Restarting %s", model.TaskName(t))
		if err := c.replace(ctx, t); err != nil {
			return err
		}
	}
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		r := recordOf(tx.Snapshot)
		r.Stale = nil
		return writeRecord(tx, r)
	})
}

// replace stops old and waits until its replacement runs.
func (c command) replace(ctx context.Context, old *api.Task) error {
	stopped := false
	if err := c.Store.Update(ctx, func(tx *store.Tx) error {
		t, ok := tx.Tasks.Get(old.GetId())
		if stopped = ok && isActive(t); !stopped {
			return nil
		}
		t = model.Shallow(t)
		state.SetStopped(t, state.Stop{Code: state.StopSocketTakenOver})
		return tx.Update(t)
	}); err != nil || !stopped {
		return err
	}
	return poll(ctx, stepTimeout, func(context.Context) error {
		for t := range c.Store.Read().TasksOf(old.GetServiceId()) {
			sameSlot := t.GetSlot() == old.GetSlot() && (t.GetSlot() != 0 || t.GetNodeId() == old.GetNodeId())
			if sameSlot && isActive(t) && t.GetStatus().GetState() == api.TaskState_RUNNING {
				return nil
			}
		}
		return fmt.Errorf("the replacement of %s is not running: check the service, then run the command again to continue", model.TaskName(old))
	})
}
