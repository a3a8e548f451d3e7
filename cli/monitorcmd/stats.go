package monitorcmd

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/service/describe"
	"skep/internal/sys/escape"
)

// statsPause separates two measurements, each of which takes about a second.
const statsPause = time.Second

// NewStatsCommand returns "swarmctl stats".
func NewStatsCommand(a *command.App) *cobra.Command {
	var once bool
	c := &cobra.Command{
		Use:   "stats [SERVICE…]",
		Short: "Display the CPU and memory usage of tasks",
		Long: `Display the CPU and memory usage of running tasks, until interrupted. 100% is one processor.

Nodes that did not answer are listed; with --no-stream they make the exit status 1.
With -o json, each measurement is one line.`,
		Example: "  swarmctl stats\n  swarmctl stats web --no-stream -o json",
		RunE: func(c *cobra.Command, args []string) error {
			err := showStats(c.Context(), a, args, once)
			if !once && c.Context().Err() != nil {
				return nil //nolint:nilerr // interrupting is how this command ends
			}
			return err
		},
	}
	c.Flags().BoolVar(&once, "no-stream", false, "Measure once and exit")
	return c
}

func showStats(ctx context.Context, a *command.App, services []string, once bool) error {
	control, err := a.Conn.Control()
	if err != nil {
		return err
	}
	request := &skep.StatsRequest{}
	for _, name := range services {
		service, err := command.ServiceFinder(control).Find(ctx, name)
		if err != nil {
			return err
		}
		request.ServiceIds = append(request.ServiceIds, service.GetId())
	}
	for {
		r, err := skep.NewTunnelClient(command.RetryingConn{ClientConnInterface: a.Conn.GRPC, Notices: a.Err}).Stats(ctx, request)
		if err != nil {
			return err
		}
		if !once && a.Format == "table" && output.IsTerminal(a.Out) {
			fmt.Fprint(a.Out, "\x1b[H\x1b[2J") // clear the screen
		}
		if err := printStats(a.Console, r); err != nil {
			return err
		}
		switch {
		case once && len(r.GetSilentNodes()) > 0:
			return command.Exitf(command.ExitError, "")
		case once:
			return nil
		}
		select {
		case <-time.After(statsPause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func printStats(c *output.Console, r *skep.StatsResponse) error {
	if c.Format == "json" {
		line, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(r)
		if err == nil {
			_, err = fmt.Fprintf(c.Out, "%s\n", escape.JSON(line))
		}
		return err
	}
	measured := func(value func(*skep.TaskStats) string) func(*skep.TaskStats) string {
		return func(t *skep.TaskStats) string {
			if t.GetError() != "" {
				return "-"
			}
			return value(t)
		}
	}
	node := (*skep.TaskStats).GetHostname
	if c.NoResolve {
		node = (*skep.TaskStats).GetNodeId
	}
	err := output.PrintTable(c, r.GetTasks(), []output.Column[*skep.TaskStats]{
		{Title: "NAME", Value: (*skep.TaskStats).GetName},
		{Title: "NODE", Value: node},
		{Title: "CPU", Value: measured(describe.CPU)},
		{Title: "MEMORY", Value: measured(describe.Memory)},
		{Title: "PIDS", Value: measured(func(t *skep.TaskStats) string { return strconv.FormatUint(t.GetPids(), 10) })},
		{Title: "ERROR", Value: (*skep.TaskStats).GetError},
	})
	for _, n := range r.GetSilentNodes() {
		c.Warn(fmt.Sprintf("node %s did not answer: %s", n.GetHostname(), n.GetReason()))
	}
	return err
}
