package cli

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// pollInterval is the time between status requests while a command waits.
const pollInterval = 250 * time.Millisecond

// operation is an asynchronous change that a command started and waits for.
type operation struct {
	// name prefixes progress lines. what completes "waiting for": "node two to become a worker".
	name, what string
	// see is the command that shows the operation's status.
	see   string
	flags waitFlags
	// poll returns the current progress.
	poll func(context.Context) (step, error)
}

// step is the progress of an operation.
type step struct {
	text      string
	done, all int // for the progress bar; zero if there is nothing to count
	reached   bool
}

func (s step) String() string    { return s.text }
func (s step) parts() (int, int) { return s.done, s.all }

// await polls o until it completes, fails or times out. It keeps polling while the manager is
// unavailable. Cancelling ctx stops the wait, not the operation.
func (a *app) await(ctx context.Context, o operation) error {
	waiting, cancel := context.WithTimeout(ctx, o.flags.timeout)
	defer cancel()
	p := newReporter(a.Err, o.name)
	defer p.end()
	var last step
	for {
		now, err := o.poll(waiting)
		switch {
		case err == nil:
			last = now
			p.report(last)
			if last.reached {
				return nil
			}
		case status.Code(err) == codes.Unavailable && waiting.Err() == nil:
			last.text = "waiting for a manager: " + a.text(err)
			p.report(last)
		// The manager may notice the deadline before we do.
		case waiting.Err() != nil, status.Code(err) == codes.DeadlineExceeded: // reported below
		default:
			return err
		}
		select {
		case <-time.After(pollInterval):
			continue
		case <-waiting.Done():
		}
		if ctx.Err() != nil {
			return exitf(ExitInterrupted, "interrupted; the operation continues in the background, see '%s'", o.see)
		}
		return exitf(ExitTimeout, "timed out after %s waiting for %s: %s\nThe operation continues, see '%s'.", o.flags.timeout, o.what, escape(last.text), o.see)
	}
}

// isUnimplemented reports whether the server lacks the method, as older and stock managers may.
func isUnimplemented(err error) bool { return status.Code(err) == codes.Unimplemented }
