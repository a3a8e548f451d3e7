package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
)

func suiteCommand() *cobra.Command {
	s := &suite{}
	c := &cobra.Command{
		Use: "suite", Short: "Run all benchmarks, each against a new Skep manager", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			s.report = func(r result) error { return r.print(c.OutOrStdout(), c.ErrOrStderr()) }
			return s.run(c.Context())
		},
	}
	c.Flags().StringVar(&s.swarmd, "swarmd", "bin/swarmd", "path of the swarmd binary")
	c.Flags().IntVar(&s.agents, "agents", 1000, "number of agents")
	c.Flags().StringVar(&s.only, "only", "", "run one benchmark: start, empty, writes, writes3, certs, deploy, changes, nodes, process, idle, failover or state")
	c.Flags().DurationVar(&s.each, "each", 3*time.Second, "how long each rate is measured")
	return c
}

// suite starts a new manager in a temporary directory for each benchmark.
type suite struct {
	swarmd string
	only   string
	agents int
	each   time.Duration
	report func(result) error
}

func (s *suite) run(ctx context.Context) error {
	known := false
	for _, part := range []struct {
		name    string
		measure func(context.Context) error
	}{
		{"start", s.start},
		{"empty", s.empty},
		{"writes", s.writes},
		{"writes3", s.replicated},
		{"certs", s.certs},
		{"deploy", s.deploy},
		{"changes", s.changes},
		{"nodes", s.nodes},
		{"process", s.process},
		{"idle", s.idle},
		{"failover", s.failover},
		{"state", s.state},
	} {
		if s.only != "" && s.only != part.name {
			continue
		}
		known = true
		if err := part.measure(ctx); err != nil {
			return fmt.Errorf("%s: %w", part.name, err)
		}
	}
	if !known {
		return fmt.Errorf("unknown benchmark %q; see --help", s.only)
	}
	return nil
}

func (s *suite) failover(ctx context.Context) error {
	f := failover{suite: s, tasks: 50_000, kills: 10, freezes: 7, stops: 7}
	return f.run(ctx)
}

func (s *suite) start(ctx context.Context) error {
	var all latencies
	for range 5 {
		began := time.Now()
		w, err := s.newManager(ctx, "none")
		if err != nil {
			return err
		}
		all = append(all, time.Since(began))
		w.close()
	}
	took := all.percentile(0.5)
	return s.report(result{Bench: "start", Params: "empty state directory", Value: milliseconds(took), Unit: "ms",
		Detail: "median of 5, to the first answer", Check: "the node is listed"})
}

func (s *suite) empty(ctx context.Context) error {
	w, err := s.newManager(ctx, "process")
	if err != nil {
		return err
	}
	defer w.close()
	if err := sleep(ctx, settle); err != nil {
		return err
	}
	from, err := usageOf(w.pid)
	if err != nil {
		return err
	}
	if err := sleep(ctx, 20*time.Second); err != nil {
		return err
	}
	to, err := usageOf(w.pid)
	if err != nil {
		return err
	}
	core := coreShare(from, to)
	if err := s.report(result{Bench: "empty", Params: "memory", Value: float64(to.rss) / megabyte, Unit: "MiB",
		Check: "read from /proc"}); err != nil {
		return err
	}
	return s.report(result{Bench: "empty", Params: "CPU", Value: 100 * core, Unit: "% of core",
		Detail: "over 20 s", Check: "read from /proc"})
}

// suiteRounds is the number of repetitions of each rate measurement.
const suiteRounds = 5

func (s *suite) writes(ctx context.Context) error {
	return s.inRounds(ctx, suiteRounds, s.writesRound, "every acknowledged config is stored, also after kill -9 and a restart")
}

// inRounds repeats measure and reports the median of each result.
func (s *suite) inRounds(ctx context.Context, rounds int, measure func(context.Context) ([]result, error), check string) error {
	var found [][]result
	for range rounds {
		results, err := measure(ctx)
		if err != nil {
			return err
		}
		if found == nil {
			found = make([][]result, len(results))
		}
		for i, r := range results {
			found[i] = append(found[i], r)
		}
	}
	for _, results := range found {
		r := median(results)
		r.Check = check
		if err := s.report(r); err != nil {
			return err
		}
	}
	return nil
}

// clientCounts are the numbers of concurrent writers to measure.
var clientCounts = []int{1, 64, 512}

// writesRound measures writes to a new manager and verifies that they survive a crash.
func (s *suite) writesRound(ctx context.Context) ([]result, error) {
	c, err := newWriteBench(ctx, 1)
	if err != nil {
		return nil, err
	}
	defer c.close()
	w, err := s.newManager(ctx, "none")
	if err != nil {
		return nil, err
	}
	defer w.close()
	var by []writeSample
	for _, clients := range clientCounts {
		found, err := c.measure(ctx, clients, s.each, w.socket)
		if err != nil {
			return nil, err
		}
		by = append(by, found)
	}
	w.kill()
	if err := w.start(ctx); err != nil {
		return nil, err
	}
	for _, found := range by {
		if err := found.writes[0].check(ctx, w.pool[0]); err != nil {
			return nil, fmt.Errorf("after kill -9 and a restart: %w", err)
		}
	}
	one, many, maximum := by[0].writes[0], by[1].writes[0], by[2].writes[0]
	p50 := milliseconds(one.calls.percentile(0.5))
	limit := milliseconds(c.baselines.appends.calls.percentile(0.5) + by[0].empty.calls.percentile(0.5))
	physical := milliseconds(c.baselines.durable.calls.percentile(0.5))
	times := many.rate() / one.rate()
	results := []result{
		result{Params: "clients=1, p50", Value: p50, Unit: "ms", Detail: fmt.Sprintf("a call that syncs takes %.2f ms, %.2f of it", physical, physical/p50)}.against(limit),
		one.result(1).against(by[0].empty.rate()),
		many.result(64).against(by[1].empty.rate()),
		{Params: "64 clients beside 1", Value: times, Unit: "×", Ratio: times},
		maximum.result(512).against(by[2].empty.rate()),
	}
	for _, found := range by {
		results = append(results, etcdRatio("", found.clients, found.writes[0], found.etcd)...)
	}
	for i := range results {
		results[i].Bench = "writes"
	}
	return results, nil
}

func (s *suite) certs(ctx context.Context) error {
	w, err := s.newManager(ctx, "none")
	if err != nil {
		return err
	}
	defer w.close()
	const n = 1000
	took, err := measureCerts(ctx, w.control, w.addr, n)
	if err != nil {
		return err
	}
	return s.report(certsResult(n, took))
}

func (s *suite) deploy(ctx context.Context) error {
	w, err := s.newManager(ctx, "none")
	if err != nil {
		return err
	}
	defer w.close()
	f, err := startFleet(ctx, w.control, s.agents, w.addr)
	if err != nil {
		return err
	}
	defer f.close()
	var one latencies
	for range 20 {
		d, err := measureDeploy(ctx, w.control, f, 1)
		if err != nil {
			return err
		}
		one = append(one, d.took)
		if err := d.remove(ctx, w.control); err != nil {
			return err
		}
	}
	p50 := one.percentile(0.5)
	if err := s.report(result{Bench: "deploy", Params: fmt.Sprintf("agents=%d, replicas=1, p50", s.agents), Value: milliseconds(p50), Unit: "ms",
		Detail: one.String(), Check: "the task runs on one of the agents"}); err != nil {
		return err
	}
	for _, replicas := range []int{1000, 10_000} {
		d, err := measureDeploy(ctx, w.control, f, replicas)
		if err != nil {
			return err
		}
		r := d.result(s.agents, replicas)
		if replicas == 10_000 {
			used, err := usageOf(w.pid)
			if err != nil {
				return err
			}
			r.Detail += fmt.Sprintf(", manager at %d MiB", used.rss/megabyte)
		}
		if err := s.report(r); err != nil {
			return err
		}
		if err := d.remove(ctx, w.control); err != nil {
			return err
		}
	}
	return nil
}

func (s *suite) idle(ctx context.Context) error {
	const watched = 15 * time.Second
	baseline, err := measureBare(ctx, s.agents, watched)
	if err != nil {
		return err
	}
	w, err := s.newManager(ctx, "none")
	if err != nil {
		return err
	}
	defer w.close()
	got, err := measureIdle(ctx, w.control, w.addr, w.pid, s.agents, watched)
	if err != nil {
		return err
	}
	for _, r := range got.results(s.agents, baseline) {
		if err := s.report(r); err != nil {
			return err
		}
	}
	return nil
}
