package cli

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"

	"skep/api/skep"
	"skep/internal/service/describe"
	"skep/internal/sys/escape"
)

// statsPause separates two measurements, each of which takes about a second.
const statsPause = time.Second

func newStatsCommand(a *app) *cobra.Command {
	var once bool
	c := &cobra.Command{
		Use:   "stats [SERVICE…]",
		Short: "Display the CPU and memory usage of tasks",
		Long: `Display the CPU and memory usage of running tasks, until interrupted. 100% is one processor.

Nodes that did not answer are listed; with --no-stream they make the exit status 1.
With -o json, each measurement is one line.`,
		Example: "  swarmctl stats\n  swarmctl stats web --no-stream -o json",
		RunE: func(c *cobra.Command, args []string) error {
			err := a.stats(c.Context(), args, once)
			if !once && c.Context().Err() != nil {
				return nil //nolint:nilerr // interrupting is how this command ends
			}
			return err
		},
	}
	c.Flags().BoolVar(&once, "no-stream", false, "Measure once and exit")
	return c
}

func (a *app) stats(ctx context.Context, services []string, once bool) error {
	control, err := a.conn.control()
	if err != nil {
		return err
	}
	request := &skep.StatsRequest{}
	for _, name := range services {
		service, err := serviceFinder(control).find(ctx, name)
		if err != nil {
			return err
		}
		request.ServiceIds = append(request.ServiceIds, service.GetId())
	}
	for {
		r, err := skep.NewTunnelClient(retryingConn{a.conn.grpc, a.Err}).Stats(ctx, request)
		if err != nil {
			return err
		}
		if !once && a.format == "table" && isTerminal(a.Out) {
			fmt.Fprint(a.Out, "\x1b[H\x1b[2J") // clear the screen
		}
		if err := a.printStats(r); err != nil {
			return err
		}
		switch {
		case once && len(r.GetSilentNodes()) > 0:
			return exitf(ExitError, "")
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

func (c *console) printStats(r *skep.StatsResponse) error {
	if c.format == "json" {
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
	if c.noResolve {
		node = (*skep.TaskStats).GetNodeId
	}
	err := rows(c, r.GetTasks(), []column[*skep.TaskStats]{
		{"NAME", (*skep.TaskStats).GetName},
		{"NODE", node},
		{"CPU", measured(describe.CPU)},
		{"MEMORY", measured(describe.Memory)},
		{"PIDS", measured(func(t *skep.TaskStats) string { return strconv.FormatUint(t.GetPids(), 10) })},
		{"ERROR", (*skep.TaskStats).GetError},
	})
	for _, n := range r.GetSilentNodes() {
		c.warn(fmt.Sprintf("node %s did not answer: %s", n.GetHostname(), n.GetReason()))
	}
	return err
}
