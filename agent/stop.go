package agent

import (
	"context"
	"fmt"
	"time"

	"skep/api"
	"skep/model"
)

// reportLimit is how long StopTasks waits for a manager to acknowledge the final statuses.
const reportLimit = 2 * time.Second

// StopTasks gracefully stops all tasks, reports them to the managers and rejects new ones. Unlike
// Leave, it keeps the stopped tasks in storage. Tasks that remain when ctx is done are killed and
// removed. Run must be running.
func (a *Agent) StopTasks(ctx context.Context) error {
	a.awaitTasks(ctx)
	if !a.supervisor.stop(ctx) {
		return a.Leave(ctx) // ctx is done, so this kills the tasks
	}
	limit, cancel := context.WithTimeout(ctx, reportLimit)
	defer cancel()
	if !a.supervisor.outbox.drained(limit) {
		return fmt.Errorf("report stopped tasks to the managers: %w", context.Cause(limit))
	}
	return nil
}

// stop shuts down all tasks and waits for them. It returns false if ctx is done first.
func (s *supervisor) stop(ctx context.Context) bool {
	s.mu.Lock()
	s.closed = true
	for _, e := range s.tasks {
		if e.runner != nil && !e.gone {
			e.runner.shutDown()
		}
	}
	s.mu.Unlock()
	return s.waitUntil(ctx, func() bool {
		for _, e := range s.tasks {
			if e.runner != nil && (e.gone || !model.Terminal(e.status().GetState())) {
				return false
			}
		}
		return true
	})
}

// shutDown sets the desired state to SHUTDOWN on the runner's copy of the task. The stored
// assignment does not change.
func (r *taskRunner) shutDown() {
	task := model.Shallow(r.current().task)
	task.DesiredState = max(task.DesiredState, api.TaskState_SHUTDOWN)
	r.update(task)
}
