package command

import (
	"cmp"
	"context"
	"io"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/cli/output"
)

// PollInterval is the time between status requests while a command waits.
const PollInterval = 250 * time.Millisecond

// WaitFlags control whether and how long a command waits for its effect.
type WaitFlags struct {
	Detach, Quiet   bool
	Timeout, Stable time.Duration
	TimeoutFlag     *pflag.Flag // nil if the command computes the timeout
	StableFlag      *pflag.Flag // nil if the command lacks it
}

// Register defines --detach, --timeout, --quiet and --stable.
func (f *WaitFlags) Register(set *pflag.FlagSet) {
	f.RegisterDetach(set)
	f.RegisterTimeout(set)
	f.RegisterStable(set)
}

// RegisterForDeploy is Register for a command whose limits the leader enforces.
func (f *WaitFlags) RegisterForDeploy(set *pflag.FlagSet) {
	f.Register(set)
	f.TimeoutFlag.Usage = "Fail after `TIME`, and apply no more services; the default pauses for stop delays and grace periods"
	f.StableFlag.Usage = "`TIME` that new tasks must stay up; unless it is given, a new service needs its update_config.monitor, normally 5s"
}

// RegisterDetach defines --detach.
func (f *WaitFlags) RegisterDetach(set *pflag.FlagSet) {
	set.BoolVarP(&f.Detach, "detach", "d", false, "Exit immediately instead of waiting")
}

// RegisterTimeout defines --timeout and --quiet.
func (f *WaitFlags) RegisterTimeout(set *pflag.FlagSet) {
	set.DurationVar(&f.Timeout, "timeout", 10*time.Minute, "Stop waiting after `TIME`; the operation continues")
	f.TimeoutFlag = set.Lookup("timeout")
	set.BoolVarP(&f.Quiet, "quiet", "q", false, "Suppress progress output")
}

// HasDefaultTimeout reports whether the user left --timeout alone.
func (f *WaitFlags) HasDefaultTimeout() bool { return f.TimeoutFlag != nil && !f.TimeoutFlag.Changed }

// RegisterStable defines --stable.
func (f *WaitFlags) RegisterStable(set *pflag.FlagSet) {
	set.DurationVar(&f.Stable, "stable", time.Second, "`TIME` that new tasks must stay up before the wait ends")
	f.StableFlag = set.Lookup("stable")
}

// Operation is an asynchronous change that a command started and waits for.
type Operation struct {
	// Name prefixes progress lines. What completes "waiting for": "node two to become a worker".
	Name, What string
	// See is the command that shows the operation's status.
	See   string
	Flags WaitFlags
	// Interval, if set, overrides PollInterval.
	Interval time.Duration
	// Began, if set, is when the timeout began for an earlier step of the command. Await advances it by
	// the time that does not count.
	Began *time.Time
	// Reporter, if set, continues the report of an earlier step of the command.
	Reporter output.Reporter
	// Poll returns the current progress.
	Poll func(context.Context) (output.Step, error)
}

// Poller waits for operations and reports their progress.
type Poller struct {
	Conn     *Connection
	Progress io.Writer
}

// Reporter returns the reporter for an operation. With --quiet, it prints nothing.
func (p Poller) Reporter(name string, flags WaitFlags) output.Reporter {
	if flags.Quiet {
		return output.NewReporter(io.Discard, name)
	}
	return output.NewReporter(p.Progress, name)
}

// Await polls o until it completes, fails or times out. It keeps polling while the manager is
// unavailable or has lost its leader. Cancelling ctx stops the wait, not the operation.
func (p Poller) Await(ctx context.Context, o Operation) error {
	polled := time.Now()
	began := cmp.Or(o.Began, new(polled))
	reporter := cmp.Or(o.Reporter, p.Reporter(o.Name, o.Flags))
	defer reporter.End()
	checks := newCheckWatch(p.Conn)
	defer checks.requests.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var last output.Step
	for {
		waiting, cancel := context.WithDeadline(ctx, began.Add(o.Flags.Timeout))
		now, err := o.Poll(waiting)
		expired := waiting.Err() != nil
		cancel()
		if now.Delayed && o.Flags.HasDefaultTimeout() {
			*began = began.Add(time.Since(polled))
		}
		polled = time.Now()
		switch {
		case err == nil:
			last = checks.complete(ctx, now)
			last.Timeout = cmp.Or(last.Timeout, began.Add(o.Flags.Timeout))
			reporter.Report(last)
			if last.Reached {
				return nil
			}
		case (status.Code(err) == codes.Unavailable || OutcomeUnknown(err)) && !expired:
			last.Text, _, _ = strings.Cut("waiting for a manager: "+p.Conn.ErrorText(err), "\n")
			last.Timeout = began.Add(o.Flags.Timeout)
			reporter.Report(last)
		// The manager may notice the deadline before we do.
		case expired, status.Code(err) == codes.DeadlineExceeded: // reported below
		default:
			return err
		}
		interval, left := cmp.Or(o.Interval, PollInterval), time.Until(began.Add(o.Flags.Timeout))
		select {
		case <-time.After(min(interval, left)):
			if interval < left {
				continue
			}
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return Exitf(ExitInterrupted, "interrupted; the operation continues in the background, see '%s'", o.See)
		}
		return Exitf(ExitTimeout, "timed out after %s waiting for %s: %s\nThe operation continues, see '%s'.",
			o.Flags.Timeout, o.What, last, o.See)
	}
}

// unlimitedWait is for an operation whose time depends on the amount of data.
const unlimitedWait = 100 * 365 * 24 * time.Hour

// Follow polls an operation that the leader runs, without a limit and through any manager. poll must be safe to
// repeat, and must use a client from [WithClient].
func (p Poller) Follow(ctx context.Context, name, see string, poll func(context.Context) (output.Step, error)) error {
	return p.Await(ctx, Operation{
		Name: name, See: see, Flags: WaitFlags{Timeout: unlimitedWait},
		Poll: func(ctx context.Context) (s output.Step, _ error) {
			attempt := func(ctx context.Context) (err error) {
				s, err = poll(ctx)
				return err
			}
			err := p.Conn.WithFailover(ctx, func() error { return p.Conn.Promptly(ctx, attempt) })
			return s, err
		},
	})
}
