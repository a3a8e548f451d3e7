package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/internal/sys/escape"
)

// pollInterval is the time between status requests while a command waits.
const pollInterval = 250 * time.Millisecond

// waitFlags control whether and how long a command waits for its effect.
type waitFlags struct {
	detach, quiet   bool
	timeout, stable time.Duration
	timeoutFlag     *pflag.Flag // nil if the command computes the timeout
	stableFlag      *pflag.Flag // nil if the command lacks it
}

func (f *waitFlags) register(set *pflag.FlagSet) {
	f.registerDetach(set)
	f.registerTimeout(set)
	f.registerStable(set)
}

// registerForDeploy is register for a command whose limits the leader enforces.
func (f *waitFlags) registerForDeploy(set *pflag.FlagSet) {
	f.register(set)
	f.timeoutFlag.Usage = "Fail after `TIME`, and apply no more services; the default pauses for stop delays and grace periods"
	f.stableFlag.Usage = "`TIME` that new tasks must stay up; unless it is given, a new service needs its update_config.monitor, normally 5s"
}

func (f *waitFlags) registerDetach(set *pflag.FlagSet) {
	set.BoolVarP(&f.detach, "detach", "d", false, "Exit immediately instead of waiting")
}

func (f *waitFlags) registerTimeout(set *pflag.FlagSet) {
	set.DurationVar(&f.timeout, "timeout", 10*time.Minute, "Stop waiting after `TIME`; the operation continues")
	f.timeoutFlag = set.Lookup("timeout")
	set.BoolVarP(&f.quiet, "quiet", "q", false, "Suppress progress output")
}

// defaultTimeout reports whether the user left --timeout alone.
func (f *waitFlags) defaultTimeout() bool { return f.timeoutFlag != nil && !f.timeoutFlag.Changed }

func (f *waitFlags) registerStable(set *pflag.FlagSet) {
	set.DurationVar(&f.stable, "stable", time.Second, "`TIME` that new tasks must stay up before the wait ends")
	f.stableFlag = set.Lookup("stable")
}

// operation is an asynchronous change that a command started and waits for.
type operation struct {
	// name prefixes progress lines. what completes "waiting for": "node two to become a worker".
	name, what string
	// see is the command that shows the operation's status.
	see   string
	flags waitFlags
	// interval, if set, overrides pollInterval.
	interval time.Duration
	// began, if set, is when the timeout began for an earlier step of the command. await advances it by
	// the time that does not count.
	began *time.Time
	// reporter, if set, continues the report of an earlier step of the command.
	reporter reporter
	// poll returns the current progress.
	poll func(context.Context) (step, error)
}

// step is the progress of an operation.
type step struct {
	text      string
	done, all int // for the progress bar; zero if there is nothing to count
	reached   bool
	parts     []part
	// delayed means that a task is waiting out its stop delay, or a deploy its grace period, which the default timeout does not count.
	delayed bool
	wait
	// timeout is when the whole wait ends. await supplies the command's own.
	timeout time.Time
}

// wait is what a step or a part shows besides its text.
type wait struct {
	// taskID names a starting task, and check is the output of its failing health check.
	taskID, check string
	// deadline is when the swarm gives up. It is zero or past if there is none.
	deadline time.Time
}

func waitOf(w *skep.Wait) wait {
	return wait{taskID: w.GetTaskId(), deadline: w.GetDeadline().AsTime()}
}

// lines returns text and the output of the check, escaped for a terminal.
func (w wait) lines(text string) []string {
	if w.check == "" {
		return []string{escape.Line(text)}
	}
	return []string{escape.Line(text), "    | health check: " + escape.Line(w.check)}
}

// part is the progress of a piece of an operation, such as one service of a stack.
type part struct {
	name, text string
	finished   bool
	// brief marks a state that ends at once, and so gets no line in a pipe.
	brief bool
	wait
}

// String formats s for an error message.
func (s step) String() string {
	const maxParts = 10
	lines, parts := s.lines(s.text), s.unfinished()
	for i, p := range parts {
		if i == maxParts-1 && len(parts) > maxParts {
			lines = append(lines, fmt.Sprintf("  and %d more", len(parts)-i))
			break
		}
		lines = append(lines, p.lines("  "+p.name+" "+p.text)...)
	}
	return strings.Join(lines, "\n")
}

func (s step) unfinished() []part {
	return slices.DeleteFunc(slices.Clone(s.parts), func(p part) bool { return p.finished })
}

// poller waits for operations and reports their progress.
type poller struct {
	conn     *connection
	progress io.Writer
}

func (p poller) reporter(name string, flags waitFlags) reporter {
	if flags.quiet {
		return newReporter(io.Discard, name)
	}
	return newReporter(p.progress, name)
}

// await polls o until it completes, fails or times out. It keeps polling while the manager is
// unavailable or has lost its leader. Cancelling ctx stops the wait, not the operation.
func (p poller) await(ctx context.Context, o operation) error {
	polled := time.Now()
	began := cmp.Or(o.began, new(polled))
	reporter := cmp.Or(o.reporter, p.reporter(o.name, o.flags))
	defer reporter.end()
	checks := newCheckWatch(p.conn)
	defer checks.requests.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var last step
	for {
		waiting, cancel := context.WithDeadline(ctx, began.Add(o.flags.timeout))
		now, err := o.poll(waiting)
		expired := waiting.Err() != nil
		cancel()
		if now.delayed && o.flags.defaultTimeout() {
			*began = began.Add(time.Since(polled))
		}
		polled = time.Now()
		switch {
		case err == nil:
			last = checks.complete(ctx, now)
			last.timeout = cmp.Or(last.timeout, began.Add(o.flags.timeout))
			reporter.report(last)
			if last.reached {
				return nil
			}
		case (status.Code(err) == codes.Unavailable || outcomeUnknown(err)) && !expired:
			last.text, _, _ = strings.Cut("waiting for a manager: "+p.conn.errorText(err), "\n")
			last.timeout = began.Add(o.flags.timeout)
			reporter.report(last)
		// The manager may notice the deadline before we do.
		case expired, status.Code(err) == codes.DeadlineExceeded: // reported below
		default:
			return err
		}
		interval, left := cmp.Or(o.interval, pollInterval), time.Until(began.Add(o.flags.timeout))
		select {
		case <-time.After(min(interval, left)):
			if interval < left {
				continue
			}
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return exitf(ExitInterrupted, "interrupted; the operation continues in the background, see '%s'", o.see)
		}
		return exitf(ExitTimeout, "timed out after %s waiting for %s: %s\nThe operation continues, see '%s'.",
			o.flags.timeout, o.what, last, o.see)
	}
}

// isUnimplemented reports whether the server lacks the method, as Docker's leader does during a takeover.
func isUnimplemented(err error) bool { return status.Code(err) == codes.Unimplemented }
