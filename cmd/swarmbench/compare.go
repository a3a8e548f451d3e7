package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
)

func compareCommand() *cobra.Command {
	var s comparison
	var rounds int
	c := &cobra.Command{
		Use: "compare", Short: "Run the same benchmarks against Skep and a stock Docker manager", Args: cobra.NoArgs,
		Long: `Run the same benchmarks against Skep and the dockerd in PATH, interleaved.
Each line gives Skep's figure, with Docker's as the baseline, from the round with
the median ratio. Requires root and an empty network namespace, which
'make bench-compare' sets up.`,
		RunE: func(c *cobra.Command, _ []string) error {
			if min(rounds, s.agents, s.replicas) < 1 || s.each <= 0 {
				return errors.New("--rounds, --agents, --replicas and --each must be positive")
			}
			if err := requireIsolatedNetwork(); err != nil {
				return err
			}
			s.report = func(r result) error { return r.print(c.OutOrStdout(), c.ErrOrStderr()) }
			if err := s.inRounds(c.Context(), rounds, s.compareWrites, "every acknowledged config is listed"); err != nil {
				return err
			}
			return s.inRounds(c.Context(), rounds, s.compareDeploy, "all agents ready, one running task per slot, spread evenly")
		},
	}
	c.Flags().StringVar(&s.swarmd, "swarmd", "bin/swarmd", "path of the swarmd binary")
	c.Flags().IntVar(&s.agents, "agents", 1000, "number of agents")
	c.Flags().IntVar(&s.replicas, "replicas", 10_000, "number of replicas")
	c.Flags().IntVar(&rounds, "rounds", 3, "number of rounds")
	c.Flags().DurationVar(&s.each, "each", 2*time.Second, "duration of each write measurement")
	return c
}

// comparison runs each benchmark against a new Skep manager and a new stock manager.
type comparison struct {
	suite
	replicas int
}

func (s *comparison) newSkepManager(ctx context.Context) (*manager, error) {
	return s.newManager(ctx, "none")
}

func (s *comparison) compareWrites(ctx context.Context) ([]result, error) {
	skep, err := s.newSkepManager(ctx)
	if err != nil {
		return nil, err
	}
	defer skep.close()
	stock, err := newStockManager(ctx)
	if err != nil {
		return nil, err
	}
	defer stock.close()
	var results []result
	for _, clients := range []int{1, 64} {
		var both [2]*writes
		for i, m := range []*manager{skep, stock} {
			if both[i], err = newWrites(m.socket, clients); err != nil {
				return nil, err
			}
			defer both[i].conns.close()
		}
		if err := interleave(ctx, clients, s.each, &both[0].workload, &both[1].workload); err != nil {
			return nil, err
		}
		if err := errors.Join(both[0].check(ctx, skep.pool[0]), both[1].check(ctx, stock.pool[0])); err != nil {
			return nil, err
		}
		results = append(results, both[0].result(clients).against(both[1].rate()))
	}
	return results, nil
}

func (s *comparison) compareDeploy(ctx context.Context) ([]result, error) {
	skep, err := s.joinAndDeploy(ctx, s.newSkepManager)
	if err != nil {
		return nil, fmt.Errorf("swarmd: %w", err)
	}
	stock, err := s.joinAndDeploy(ctx, newStockManager)
	if err != nil {
		return nil, fmt.Errorf("dockerd: %w", err)
	}
	for i := range skep {
		skep[i] = skep[i].against(stock[i].Value)
	}
	return skep, nil
}

// joinAndDeploy starts a manager and returns its join time, deploy time and peak memory.
func (s *comparison) joinAndDeploy(ctx context.Context, start func(context.Context) (*manager, error)) ([]result, error) {
	m, err := start(ctx)
	if err != nil {
		return nil, err
	}
	defer m.close()
	began := time.Now()
	f, err := startFleet(ctx, m.control, s.agents, m.addr)
	if err != nil {
		return nil, err
	}
	defer f.close()
	joined := time.Since(began)
	d, err := measureDeploy(ctx, m.control, f, s.replicas)
	if err != nil {
		return nil, err
	}
	used, err := usageOf(m.pid)
	if err != nil {
		return nil, err
	}
	return []result{
		{Bench: "join", Params: fmt.Sprintf("agents=%d", s.agents), Value: joined.Seconds(), Unit: "s"},
		d.result(s.agents, s.replicas),
		{Bench: "deploy", Params: "peak memory", Value: float64(used.peakRSS) / megabyte, Unit: "MiB"},
	}, nil
}
