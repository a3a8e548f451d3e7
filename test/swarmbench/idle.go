package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"skep/api"
)

func idleCommand() *cobra.Command {
	var socket, addr string
	var agents, pid int
	var seconds float64
	c := &cobra.Command{
		Use: "idle", Short: "Measure the memory and CPU that idle agents cost a manager", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			d := time.Duration(seconds * float64(time.Second))
			baseline, err := measureBare(c.Context(), agents, d)
			if err != nil {
				return err
			}
			p, err := dialSocket(socket, 1)
			if err != nil {
				return err
			}
			defer p.close()
			got, err := measureIdle(c.Context(), api.NewControlClient(p[0]), addr, pid, agents, d)
			if err != nil {
				return err
			}
			for _, r := range got.results(agents, baseline) {
				if err := r.print(c.OutOrStdout(), c.ErrOrStderr()); err != nil {
					return err
				}
			}
			return nil
		},
	}
	c.Flags().StringVarP(&socket, "socket", "s", ".skep/swarmd.sock", "socket of the manager")
	c.Flags().StringVar(&addr, "addr", "127.0.0.1:4242", "remote address of the manager")
	c.Flags().IntVar(&agents, "agents", 1000, "number of agents")
	c.Flags().IntVar(&pid, "pid", 0, "process ID of the manager")
	c.Flags().Float64Var(&seconds, "seconds", 15, "duration of the measurement")
	return c
}

// load is the resource usage of a server with idle agents.
type load struct {
	perAgent float64 // bytes of memory beyond the server without agents
	core     float64 // fraction of one core
}

func (l load) results(agents int, baseline load) []result {
	params := fmt.Sprintf("agents=%d", agents)
	const check = "all agents ready before and after"
	return []result{
		result{Bench: "idle", Params: params + ", memory", Value: l.perAgent / 1024, Unit: "KiB/agent", Check: check}.against(baseline.perAgent / 1024),
		result{Bench: "idle", Params: params + ", CPU", Value: l.core, Unit: "cores", Check: check}.against(baseline.core),
	}
}

// settle is the delay between connecting the agents and starting to measure.
const settle = 3 * time.Second

// watchLoad samples a process for d. before is its resident size without agents.
func watchLoad(ctx context.Context, pid, agents int, before int64, d time.Duration) (load, error) {
	if err := sleep(ctx, settle); err != nil {
		return load{}, err
	}
	from, err := usageOf(pid)
	if err != nil {
		return load{}, err
	}
	if err := sleep(ctx, d); err != nil {
		return load{}, err
	}
	to, err := usageOf(pid)
	if err != nil {
		return load{}, err
	}
	return load{perAgent: float64(min(from.rss, to.rss)-before) / float64(agents), core: coreShare(from, to)}, nil
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

func measureIdle(ctx context.Context, control api.ControlClient, addr string, pid, agents int, d time.Duration) (_ load, err error) {
	before, err := usageOf(pid)
	if err != nil {
		return load{}, err
	}
	f, err := startFleet(ctx, control, agents, addr)
	if err != nil {
		return load{}, err
	}
	defer func() { err = errors.Join(err, f.leave(ctx, control)) }()
	l, err := watchLoad(ctx, pid, agents, before.rss, d)
	if err != nil {
		return l, err
	}
	return l, f.awaitReady(ctx, control)
}

// measureBare measures the same connections, streams and calls on the baseline server.
func measureBare(ctx context.Context, agents int, d time.Duration) (load, error) {
	dir, err := os.MkdirTemp("", "swarmbench")
	if err != nil {
		return load{}, err
	}
	defer removeTemporary(dir)
	server, err := startBare(ctx, dir)
	if err != nil {
		return load{}, err
	}
	defer server.stop()
	before, err := usageOf(server.pid)
	if err != nil {
		return load{}, err
	}
	run, stop := context.WithCancel(ctx)
	clients, err := server.authority.connect(run, server.addr, agents)
	defer func() {
		stop()
		clients.Wait()
	}()
	if err != nil {
		return load{}, err
	}
	return watchLoad(ctx, server.pid, agents, before.rss, d)
}
