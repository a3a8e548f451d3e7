package main

import (
	"context"
	"fmt"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"skep/api"
)

func failoverCommand() *cobra.Command {
	s := &suite{}
	f := &failover{suite: s}
	c := &cobra.Command{
		Use: "failover", Short: "Measure leader failover with three managers",
		Long: `Start three managers on loopback, run tasks on simulated agents, and write
through all three managers while the leader repeatedly fails:

  SIGKILL  a crashed process, whose connections close immediately
  SIGSTOP  a silent host, which the followers detect by timeout
  SIGTERM  a planned stop, which transfers leadership first

The command fails if a task changes, an acknowledged write is missing on any
manager, or an agent does not reconnect.`,
		Example: `  swarmbench failover --agents 50 --tasks 1000
  swarmbench failover --agents 50 --tasks 1000 --kills 100 --stops 0
  swarmbench failover --agents 1000 --tasks 50000 --kills 10`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			s.report = func(r result) error { return r.print(c.OutOrStdout(), c.ErrOrStderr()) }
			return f.run(c.Context())
		},
	}
	c.Flags().StringVar(&s.swarmd, "swarmd", "bin/swarmd", "path of the swarmd binary")
	c.Flags().IntVar(&s.agents, "agents", 1000, "number of agents")
	c.Flags().IntVar(&f.tasks, "tasks", 50_000, "number of tasks")
	c.Flags().IntVar(&f.kills, "kills", 10, "number of SIGKILL rounds")
	c.Flags().IntVar(&f.freezes, "freezes", 0, "number of SIGSTOP rounds")
	c.Flags().IntVar(&f.stops, "stops", 7, "number of SIGTERM rounds")
	return c
}

type failover struct {
	*suite
	tasks, kills, freezes, stops int
}

func (f *failover) run(ctx context.Context) error {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // see ready
	t, err := f.newCluster(ctx)
	if err != nil {
		return err
	}
	defer t.close()
	fleet, err := startFleet(ctx, t[0].control, f.agents, t[0].addr, t[1].addr, t[2].addr)
	if err != nil {
		return err
	}
	defer fleet.close()
	d, err := measureDeploy(ctx, t[0].control, fleet, f.tasks)
	if err != nil {
		return err
	}
	before, err := tasksOf(ctx, t[0].control, d.service.Id)
	if err != nil {
		return err
	}
	w, err := startWriters(ctx, t)
	if err != nil {
		return err
	}
	defer w.close()
	var writes, reconnects, silent, handovers, gaps latencies
	for range f.kills {
		write, sessions, err := f.killOnce(ctx, t, fleet, w)
		if err != nil {
			return err
		}
		writes, reconnects = append(writes, write), append(reconnects, sessions)
	}
	for range f.freezes {
		write, err := f.freezeOnce(ctx, t, fleet, w)
		if err != nil {
			return err
		}
		silent = append(silent, write)
	}
	for range f.stops {
		handover, later, err := f.stopOnce(ctx, t, fleet, w)
		if err != nil {
			return err
		}
		handovers, gaps = append(handovers, handover), append(gaps, later)
	}
	w.close()
	for _, m := range t {
		if err := w.check(ctx, m.control); err != nil {
			return err
		}
		after, err := tasksOf(ctx, m.control, d.service.Id)
		if err != nil {
			return err
		}
		if err := sameTasks(before, after); err != nil {
			return fmt.Errorf("check failed: %w", err)
		}
	}
	return f.print(writes, reconnects, silent, handovers, gaps)
}

func (f *failover) print(writes, reconnects, silent, handovers, gaps latencies) error {
	params := fmt.Sprintf("agents=%d, tasks=%d, ", f.agents, f.tasks)
	const check = "the same tasks on the same nodes in the same states, every acknowledged write is on all three"
	var results []result
	if len(writes) > 0 {
		median, maximum, slowest := writes.percentile(0.5), writes.percentile(1), reconnects.percentile(1)
		results = append(results,
			result{Bench: "failover", Params: params + "next write, p50", Value: milliseconds(median), Unit: "ms", Detail: writes.distribution()},
			result{Bench: "failover", Params: params + "next write, max", Value: milliseconds(maximum), Unit: "ms"},
			result{Bench: "failover", Params: params + "sessions back, max", Value: milliseconds(slowest), Unit: "ms",
				Detail: fmt.Sprintf("p50 %s", round(reconnects.percentile(0.5)))})
		for i := range results {
			results[i].Detail = strings.TrimPrefix(results[i].Detail+fmt.Sprintf(", kill -9 × %d", len(writes)), ", ")
		}
	}
	if len(silent) > 0 {
		results = append(results, result{Bench: "failover", Params: params + "silent leader, next write, p50", Value: milliseconds(silent.percentile(0.5)), Unit: "ms",
			Detail: fmt.Sprintf("SIGSTOP × %d, max %s", len(silent), round(silent.percentile(1)))})
	}
	if len(handovers) > 0 {
		gap, detail := handovers.percentile(0.5), fmt.Sprintf("SIGTERM × %d, max ", len(handovers))
		results = append(results,
			result{Bench: "failover", Params: params + "planned, longest gap until the next leader's first write, p50", Value: milliseconds(gap), Unit: "ms",
				Detail: detail + round(handovers.percentile(1)).String()},
			result{Bench: "failover", Params: params + "planned, longest gap while the agents come back, p50", Value: milliseconds(gaps.percentile(0.5)), Unit: "ms",
				Detail: detail + round(gaps.percentile(1)).String()})
	}
	for _, r := range results {
		r.Check = check
		if err := f.report(r); err != nil {
			return err
		}
	}
	return nil
}

// killOnce kills and restarts the leader. It returns the time until the next
// acknowledged write, and the time from then until the last agent reconnected.
func (f *failover) killOnce(ctx context.Context, t cluster, fleet *fleet, w *writers) (write, reconnects time.Duration, err error) {
	leader, err := t.ready(ctx)
	if err != nil {
		return 0, 0, err
	}
	if err := syscall.Kill(leader.pid, syscall.SIGKILL); err != nil {
		return 0, 0, err
	}
	began := time.Now() // after the signal, or the old leader could acknowledge the next write
	leader.kill()       // reaps the process
	first, err := w.awaitAfter(ctx, began)
	if err != nil {
		return 0, 0, err
	}
	last, err := awaitSessions(ctx, fleet, began)
	if err != nil {
		return 0, 0, err
	}
	return first.Sub(began), max(last.Sub(first), 0), leader.start(ctx)
}

// freezeOnce suspends the leader and returns the time until the next acknowledged
// write. It then kills and restarts the old leader.
func (f *failover) freezeOnce(ctx context.Context, t cluster, fleet *fleet, w *writers) (time.Duration, error) {
	leader, err := t.ready(ctx)
	if err != nil {
		return 0, err
	}
	if err := syscall.Kill(leader.pid, syscall.SIGSTOP); err != nil {
		return 0, err
	}
	if _, err := syscall.Wait4(leader.pid, nil, syscall.WUNTRACED, nil); err != nil {
		return 0, err
	}
	began := time.Now()
	first, err := w.awaitAfter(ctx, began)
	if err != nil {
		return 0, err
	}
	leader.kill()
	if _, err := awaitSessions(ctx, fleet, began); err != nil {
		return 0, err
	}
	return first.Sub(began), leader.start(ctx)
}

// stopOnce stops the leader gracefully and restarts it. It returns the longest gap
// between acknowledged writes during the transfer, and then while agents reconnect.
func (f *failover) stopOnce(ctx context.Context, t cluster, fleet *fleet, w *writers) (handover, later time.Duration, err error) {
	leader, err := t.ready(ctx)
	if err != nil {
		return 0, 0, err
	}
	began := time.Now()
	if err := syscall.Kill(leader.pid, syscall.SIGTERM); err != nil {
		return 0, 0, err
	}
	leads, err := t.awaitNext(ctx, leader)
	if err != nil {
		return 0, 0, err
	}
	first, err := w.awaitAfter(ctx, leads)
	if err != nil {
		return 0, 0, err
	}
	if _, err := awaitSessions(ctx, fleet, began); err != nil {
		return 0, 0, err
	}
	until := time.Now()
	leader.kill() // reaps the process
	return w.longestGap(began, first), w.longestGap(first, until), leader.start(ctx)
}

// awaitSessions waits until every agent has a session newer than t. It returns
// the start time of the last one.
func awaitSessions(ctx context.Context, f *fleet, t time.Time) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, timeoutFor(len(f.nodes)))
	defer cancel()
	for {
		n, last := f.sessions.after(t)
		if n == len(f.nodes) {
			return last, nil
		}
		if err := sleep(ctx, 10*time.Millisecond); err != nil {
			return last, fmt.Errorf("check failed: only %d of %d agents reconnected", n, len(f.nodes))
		}
	}
}

// taskState holds the fields of a task that a leader change must not affect.
type taskState struct {
	node    string
	state   api.TaskState
	desired api.TaskState
}

func tasksOf(ctx context.Context, control api.ControlClient, services ...string) (map[string]taskState, error) {
	r, err := control.ListTasks(ctx, &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{ServiceIds: services}})
	if err != nil {
		return nil, err
	}
	tasks := make(map[string]taskState, len(r.Tasks))
	for _, t := range r.Tasks {
		tasks[t.Id] = taskState{t.NodeId, t.GetStatus().GetState(), t.DesiredState}
	}
	return tasks, nil
}

// sameTasks returns an error that describes the first difference.
func sameTasks(before, after map[string]taskState) error {
	for id, was := range before {
		if is, ok := after[id]; !ok {
			return fmt.Errorf("task %s is gone", id)
		} else if is != was {
			return fmt.Errorf("task %s was %v and is %v", id, was, is)
		}
	}
	if len(after) != len(before) {
		return fmt.Errorf("%d tasks became %d", len(before), len(after))
	}
	return nil
}
