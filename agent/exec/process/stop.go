package process

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"
)

// shimTimeout is the time a shim gets to clean up, in addition to the stop delay and grace period.
const shimTimeout = 10 * time.Second

// stop asks the shim to stop the task, and falls back to terminate after timeout.
func (i *instance) stop(ctx context.Context, timeout time.Duration) error {
	if i.hasExited() {
		return nil
	}
	if i.shim == nil {
		return i.wait(ctx, timeout) // watch will record the exit
	}
	if err := i.shim.signal(signalStop); err != nil {
		return fmt.Errorf("send stop request to the shim of task %s: %w", i.task, err)
	}
	if err := i.wait(ctx, timeout); !errors.Is(err, errStillRunning) {
		return err
	}
	return i.terminate(ctx)
}

// terminate kills the task, and its shim too if that does not respond.
func (i *instance) terminate(ctx context.Context) error {
	if i.hasExited() {
		return nil
	}
	if i.shim == nil {
		return i.wait(ctx, sweepTimeout+shimTimeout)
	}
	if err := i.shim.signal(signalKill); err != nil {
		return fmt.Errorf("send kill request to the shim of task %s: %w", i.task, err)
	}
	if err := i.wait(ctx, shimTimeout); !errors.Is(err, errStillRunning) {
		return err
	}
	if err := i.shim.signal(syscall.SIGKILL); err != nil {
		return fmt.Errorf("kill the shim of task %s: %w", i.task, err)
	}
	return i.wait(ctx, sweepTimeout+shimTimeout)
}

func (i *instance) hasExited() bool {
	select {
	case <-i.exited:
		return true
	default:
		return false
	}
}

var errStillRunning = errors.New("still running")

func (i *instance) wait(ctx context.Context, timeout time.Duration) error {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-i.exited:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-timer.C:
		return fmt.Errorf("task %s: %w after %v", i.task, errStillRunning, timeout)
	}
}
