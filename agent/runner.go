package agent

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"skep/agent/exec"
	"skep/api"
)

// removalMode specifies how a task is removed. Higher values take precedence.
type removalMode uint8

const (
	// keepTask follows the task's desired state.
	keepTask removalMode = iota
	// removeTask calls Remove.
	removeTask
	// shutdownAndRemove calls Shutdown first, which can be interrupted by terminateAndRemove.
	shutdownAndRemove
	// terminateAndRemove calls Terminate first.
	terminateAndRemove
)

// taskRunner drives one task by calling exec.Next in a loop. The supervisor may update it concurrently
// with run.
type taskRunner struct {
	id         string
	controller exec.Controller
	now        func() time.Time
	report     func(id string, status *api.TaskStatus)
	log        *slog.Logger

	mu      sync.Mutex
	task    *api.Task
	seen    *api.Meta // of the last version received
	status  *api.TaskStatus
	removal removalMode
	// interrupt cancels run's current operation so that it rereads the fields above.
	interrupt context.CancelFunc
	pausing   bool // run is waiting to retry
}

// run returns true once the task is removed. If ctx is done first, it returns false and leaves the
// task running.
func (r *taskRunner) run(ctx context.Context) bool {
	defer r.close()
	var outcome exec.Outcome
	applied := r.current().task
	for ctx.Err() == nil {
		now, op := r.begin(ctx)
		if now.removal != keepTask {
			return r.remove(ctx, op)
		}
		if now.task != applied {
			applied = now.task
			if err := r.controller.Update(op, now.task); err != nil && op.Err() == nil {
				r.log.Warn("failed to update task", "task.id", r.id, "error", err)
			}
		}
		step := exec.Next(r.now(), now.task, now.status, outcome)
		outcome = exec.Outcome{}
		r.setStatus(step.Status)
		switch {
		case step.Again:
		case step.Verb == exec.None:
			<-op.Done()
		case step.After > 0 && !r.pause(op, step.After):
		default:
			outcome = exec.Do(op, r.controller, step.Verb)
		}
	}
	return false
}

// runnerState is a snapshot of a taskRunner.
type runnerState struct {
	task    *api.Task
	status  *api.TaskStatus
	removal removalMode
}

func (r *taskRunner) current() runnerState {
	r.mu.Lock()
	defer r.mu.Unlock()
	return runnerState{r.task, r.status, r.removal}
}

// begin returns a snapshot and a context that is cancelled when the snapshot becomes stale.
func (r *taskRunner) begin(ctx context.Context) (runnerState, context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.interrupt != nil {
		r.interrupt()
	}
	op, interrupt := context.WithCancel(ctx)
	r.interrupt = interrupt
	return runnerState{r.task, r.status, r.removal}, op
}

func (r *taskRunner) close() {
	r.mu.Lock()
	if r.interrupt != nil {
		r.interrupt()
	}
	r.mu.Unlock()
	if err := r.controller.Close(); err != nil {
		r.log.Warn("failed to close task controller", "task.id", r.id, "error", err)
	}
}

// pause waits for d. It returns false if op is cancelled first.
func (r *taskRunner) pause(op context.Context, d time.Duration) bool {
	r.setPausing(true)
	defer r.setPausing(false)
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-op.Done():
		return false
	}
}

func (r *taskRunner) setPausing(pausing bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pausing = pausing
}

// remove removes the task, retrying until ctx is done. op is cancelled if the mode escalates.
func (r *taskRunner) remove(ctx, op context.Context) bool {
	if r.current().removal == shutdownAndRemove {
		if err := r.controller.Shutdown(op); err != nil && op.Err() == nil {
			r.log.Warn("failed to shut down task", "task.id", r.id, "error", err)
		}
	}
	if r.current().removal == terminateAndRemove {
		if err := r.controller.Terminate(ctx); err != nil && ctx.Err() == nil {
			r.log.Warn("failed to terminate task", "task.id", r.id, "error", err)
		}
	}
	for ctx.Err() == nil {
		err := r.controller.Remove(ctx)
		if err == nil {
			return true
		}
		if ctx.Err() == nil {
			r.log.Warn("failed to remove task", "task.id", r.id, "error", err)
			r.pause(ctx, exec.RetryAfter)
		}
	}
	return false
}

func (r *taskRunner) setStatus(status *api.TaskStatus) {
	r.mu.Lock()
	changed := status != r.status
	r.status = status
	r.mu.Unlock()
	if changed {
		r.report(r.id, status)
	}
}

// assigned is like update, but skips the comparison for a version it has already seen.
func (r *taskRunner) assigned(task *api.Task) bool {
	r.mu.Lock()
	known := sameVersion(task.GetMeta(), r.seen)
	r.seen = task.GetMeta()
	r.mu.Unlock()
	return !known && r.update(task)
}

// update sets a new version of the task. It returns false if the version is older or differs only
// in status and metadata.
func (r *taskRunner) update(task *api.Task) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if sameTask(task, r.task) || task.GetDesiredState() < r.task.GetDesiredState() {
		return false
	}
	r.task = task
	if r.interrupt != nil {
		r.interrupt()
	}
	return true
}

// requestRemoval raises the removal mode. It never lowers it.
func (r *taskRunner) requestRemoval(mode removalMode) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if mode > r.removal {
		r.removal = mode
		if r.interrupt != nil {
			r.interrupt()
		}
	}
}

// retryNow interrupts a retry delay, because a missing dependency may have arrived.
func (r *taskRunner) retryNow() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pausing && r.interrupt != nil {
		r.interrupt()
	}
}
