package exec

import (
	"context"
	"errors"
	"fmt"

	"skep/internal/state"
)

var (
	// ErrTaskPrepared is returned by Prepare for a task that is already prepared. It counts as
	// success.
	ErrTaskPrepared = errors.New("task: already prepared")
	// ErrTaskStarted is returned by Start for a task that is already started. It counts as
	// success.
	ErrTaskStarted = errors.New("task: already started")
	// ErrControllerClosed is returned by operations after Close.
	ErrControllerClosed = errors.New("task: controller is closed")
	// ErrNodeStopped is returned by Start and Wait for a task that ended because its machine shut
	// down or lost power. The task is reported as SHUTDOWN, so its exit does not count as a success
	// or a failure under the restart policy.
	ErrNodeStopped = errors.New("its node was shut down or restarted")
)

// ExitError reports a non-zero exit code.
type ExitError struct {
	// Code is the exit code, or 128 + N if the process was killed by signal N.
	Code int
	// Cause is optional detail.
	Cause error
}

func (e *ExitError) Error() string {
	if e.Cause != nil {
		return fmt.Sprintf("%s: %v", state.ExitError(e.Code), e.Cause)
	}
	return state.ExitError(e.Code)
}

func (e *ExitError) Unwrap() error { return e.Cause }

// Temporary marks err as retryable.
func Temporary(err error) error {
	if err == nil {
		return nil
	}
	return temporary{err}
}

// IsTemporary reports whether err is retryable: either marked by Temporary or a context error.
func IsTemporary(err error) bool {
	var t temporary
	return errors.As(err, &t) || interrupted(err)
}

func interrupted(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

type temporary struct{ error }

func (t temporary) Unwrap() error { return t.error }
