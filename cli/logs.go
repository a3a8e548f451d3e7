package cli

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/internal/sys/timespan"
	"skep/model"
)

// logFlags select and format log lines.
type logFlags struct {
	follow, stdout, stderr, timestamps, raw bool
	tail                                    tailValue
	since                                   string
	// Only the project command sets these. merged prints both streams on standard output.
	merged, onlyNew, noColour bool
	until                     time.Time
}

// tailValue is a line count that also accepts Docker's "all".
type tailValue uint32

func (v *tailValue) Set(text string) error {
	if text == "all" {
		text = "0"
	}
	n, err := strconv.ParseUint(text, 0, 32)
	*v = tailValue(n)
	return err
}

func (v *tailValue) String() string { return strconv.FormatUint(uint64(*v), 10) }
func (*tailValue) Type() string     { return "uint32" }

func (f *logFlags) register(c *cobra.Command) {
	flags := c.Flags()
	flags.BoolVarP(&f.follow, "follow", "f", false, "Follow log output")
	flags.Var(&f.tail, "tail", "Show only the last `N` lines of each task (0 or all for every line)")
	flags.StringVar(&f.since, "since", "", "Show logs since `TIME`: a timestamp (2026-01-02T15:04:05Z), a date, Unix time or an age (10m)")
	flags.BoolVar(&f.stdout, "stdout", false, "Show only standard output")
	flags.BoolVar(&f.stderr, "stderr", false, "Show only standard error")
	flags.BoolVarP(&f.timestamps, "timestamps", "t", false, "Show timestamps")
	flags.BoolVar(&f.raw, "raw", false, "Do not prefix lines with the task name")
}

// options converts the flags to subscription options.
func (f *logFlags) options(now time.Time) (*api.LogSubscriptionOptions, error) {
	o := &api.LogSubscriptionOptions{Follow: f.follow}
	if f.tail > 0 || f.onlyNew {
		o.Tail = -int64(f.tail) - 1
	}
	if f.stdout {
		o.Streams = append(o.Streams, api.LogStream_LOG_STREAM_STDOUT)
	}
	if f.stderr {
		o.Streams = append(o.Streams, api.LogStream_LOG_STREAM_STDERR)
	}
	var err error
	o.Since, err = sinceFlag(f.since, now)
	return o, err
}

// sinceFlag converts the value of --since. It returns nil if the flag is not set.
func sinceFlag(value string, now time.Time) (*timestamppb.Timestamp, error) {
	if value == "" {
		return nil, nil
	}
	at, ok := parseSince(value, now)
	if !ok {
		return nil, fmt.Errorf("--since %q is neither a timestamp, such as 2026-01-02T15:04:05Z, nor a duration, such as 10m", value)
	}
	return timestamppb.New(at), nil
}

// parseSince parses an age, Unix time, or a date or timestamp. The default zone is that of now.
func parseSince(v string, now time.Time) (time.Time, bool) {
	if ago, err := timespan.Parse(v); err == nil {
		return now.Add(-ago), true
	}
	// A smaller number is more likely an age without a unit, or a date without dashes.
	const minUnixTime = 1e8 * time.Second
	if unix, err := time.ParseDuration(v + "s"); err == nil && unix >= minUnixTime {
		return time.Unix(0, 0).Add(unix), true
	}
	for _, layout := range []string{"2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		for _, zone := range []string{"Z07:00", ""} {
			if at, err := time.ParseInLocation(layout+zone, v, now.Location()); err == nil {
				return at, true
			}
		}
	}
	return time.Time{}, false
}

func newServiceLogsCommand(a *app) *cobra.Command {
	return newLogsCommand(a, &cobra.Command{
		Use: "logs SERVICE…", Short: "Fetch the logs of one or more services",
		Example: "  swarmctl service logs --follow --tail 10 web\n  swarmctl service logs --since 5m --stderr web db",
	}, func(ctx context.Context, control api.ControlClient, arg string, selector *api.LogSelector) error {
		service, err := a.conn.projectServiceFinder(control).find(ctx, arg)
		if err != nil {
			return err
		}
		selector.ServiceIds = append(selector.ServiceIds, service.Id)
		return nil
	})
}

func newTaskLogsCommand(a *app) *cobra.Command {
	return newLogsCommand(a, &cobra.Command{
		Use: "logs TASK…", Short: "Fetch the logs of one or more tasks",
		Example: "  swarmctl task logs --follow hello.1\n  swarmctl task logs --tail 20 web.1 web.2",
	}, func(ctx context.Context, control api.ControlClient, arg string, selector *api.LogSelector) error {
		task, err := taskFinder(control).find(ctx, arg)
		if err != nil {
			return err
		}
		selector.TaskIds = append(selector.TaskIds, task.Id)
		return nil
	})
}

// newLogsCommand makes c a logs command. It calls add to put each argument into the selector.
func newLogsCommand(a *app, c *cobra.Command, add func(context.Context, api.ControlClient, string, *api.LogSelector) error) *cobra.Command {
	var flags logFlags
	c.Args = arguments(1, -1)
	c.RunE = func(c *cobra.Command, args []string) error {
		control, err := a.conn.control()
		if err != nil {
			return err
		}
		selector := &api.LogSelector{}
		for _, arg := range args {
			if a.noResolve {
				if err := checkTailSlip(c.Context(), control, arg); err != nil {
					return err
				}
			}
			if err := add(c.Context(), control, arg, selector); err != nil {
				return err
			}
		}
		if len(selector.GetServiceIds())+len(selector.GetTaskIds()) == 0 {
			return nil // add has warned that no service keeps logs
		}
		flags.raw = flags.raw || len(args) == 1 && len(selector.GetTaskIds()) == 1
		return a.logs(c.Context(), control, selector, flags)
	}
	flags.register(c)
	return c
}

// servicesWithLogs returns the IDs of the services that keep logs, and warns about the others.
func (c *console) servicesWithLogs(services []*api.Service) []string {
	var ids []string
	for _, s := range services {
		if s.GetSpec().GetTask().GetLogDriver().GetName() == "none" {
			c.warn("service " + s.GetSpec().GetAnnotations().GetName() + " has no logs: its log driver is none")
			continue
		}
		ids = append(ids, s.GetId())
	}
	return ids
}

// logs prints the logs of the selected tasks. With --follow it resumes after a leader change.
func (a *app) logs(ctx context.Context, control api.ControlClient, selector *api.LogSelector, flags logFlags) error {
	options, err := flags.options(time.Now())
	if err != nil {
		return err
	}
	conn, err := a.conn.dial()
	if err != nil {
		return err
	}
	p := &logPrinter{console: a.console, control: control, flags: flags, prefixes: make(map[string]prefix)}
	err = p.copy(ctx, api.NewLogsClient(conn), &api.SubscribeLogsRequest{Selector: selector, Options: options})
	p.endLine()
	if flushErr := p.flush(); err == nil { // what has arrived is printed after a failure too
		err = flushErr
	}
	if flags.follow && ctx.Err() != nil {
		return stoppedFollowing()
	}
	// The protocol calls this a warning, but the output is incomplete.
	if missing, ok := state.IncompleteLogs(status.Convert(err).Message()); ok {
		return exitf(ExitError, "%s", escape.Line(missing))
	}
	if err == nil && p.incomplete {
		return exitf(ExitError, "incomplete log stream: see the messages above")
	}
	if err == nil && !p.received && options.GetSince() == nil && len(options.GetStreams()) == 0 {
		a.explainEmptyLogs(ctx, control, selector.GetTaskIds())
	}
	return err
}

// explainEmptyLogs warns about the ended containers among tasks that have returned no output. An engine answers
// alike for a container that wrote nothing and for one that is gone.
func (c *console) explainEmptyLogs(ctx context.Context, control api.ControlClient, taskIDs []string) {
	for _, id := range taskIDs {
		r, err := control.GetTask(ctx, &api.GetTaskRequest{TaskId: id})
		if task := r.GetTask(); err == nil && task.GetSpec().GetContainer() != nil && model.Terminal(task.GetStatus().GetState()) {
			c.warn("task " + describe.TaskName(task) + " wrote nothing, or its container is gone, as after a prune")
		}
	}
}
