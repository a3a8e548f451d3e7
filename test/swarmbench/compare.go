package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

func compareCommand() *cobra.Command {
	var s comparison
	var rounds int
	var releases []string
	c := &cobra.Command{
		Use: "compare", Short: "Run the same benchmarks against Skep, a stock Docker manager and earlier releases", Args: cobra.NoArgs,
		Long: `Run the same benchmarks against Skep, the dockerd in PATH and each --release,
interleaved. Each line gives Skep's figure, with one peer's as the baseline, from
the round with the median ratio. Requires root and an empty network namespace,
which 'make bench-compare' sets up.`,
		RunE: func(c *cobra.Command, _ []string) error {
			if min(rounds, s.agents, s.replicas) < 1 || s.each <= 0 {
				return errors.New("--rounds, --agents, --replicas and --each must be positive")
			}
			if err := requireIsolatedNetwork(); err != nil {
				return err
			}
			if err := s.findSides(c.Context(), releases); err != nil {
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
	c.Flags().StringArrayVar(&releases, "release", nil, "path of an earlier release's swarmd to compare with; may be repeated")
	c.Flags().IntVar(&s.agents, "agents", 1000, "number of agents")
	c.Flags().IntVar(&s.replicas, "replicas", 10_000, "number of replicas")
	c.Flags().IntVar(&rounds, "rounds", 3, "number of rounds")
	c.Flags().DurationVar(&s.each, "each", 2*time.Second, "duration of each write measurement")
	return c
}

// comparison runs each benchmark against a new manager of every side.
type comparison struct {
	suite
	replicas int
	sides    []side // this build, and then its peers
}

// side is one of the programs that are compared.
type side struct {
	version string
	start   func(context.Context) (*manager, error)
}

func (s *comparison) findSides(ctx context.Context, releases []string) error {
	add := func(program string, start func(context.Context) (*manager, error)) error {
		out, err := exec.CommandContext(ctx, program, "--version").Output()
		if err != nil {
			return fmt.Errorf("run %s --version: %w", program, err)
		}
		s.sides = append(s.sides, side{shortVersion(string(out)), start})
		return nil
	}
	err := errors.Join(add(s.swarmd, skepStarter(s.swarmd)), add("dockerd", newStockManager))
	for _, swarmd := range releases {
		err = errors.Join(err, add(swarmd, skepStarter(swarmd)))
	}
	return err
}

func skepStarter(swarmd string) func(context.Context) (*manager, error) {
	s := &suite{swarmd: swarmd}
	return func(ctx context.Context) (*manager, error) { return s.newManager(ctx, "none") }
}

// shortVersion reduces the output of --version to the program and its number.
func shortVersion(output string) string {
	output, _, _ = strings.Cut(strings.TrimSpace(output), ",")
	return strings.TrimSuffix(strings.Replace(output, " version ", " ", 1), "+unknown")
}

// againstPeers returns each figure of this build once per peer. figures is in the order of s.sides.
func (s *comparison) againstPeers(figures [][]result) (compared []result) {
	for row, own := range figures[0] {
		for i := 1; i < len(figures); i++ {
			r := own.against(figures[i][row].Value)
			r.Peer = s.sides[i].version
			compared = append(compared, r)
		}
	}
	return compared
}

func (s *comparison) compareWrites(ctx context.Context) ([]result, error) {
	var managers []*manager
	for _, side := range s.sides {
		m, err := side.start(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", side.version, err)
		}
		defer m.close()
		managers = append(managers, m)
	}
	figures := make([][]result, len(managers))
	for _, clients := range []int{1, 64} {
		var all []*writes
		var workloads []*workload
		for _, m := range managers {
			w, err := newWrites(m.socket, clients)
			if err != nil {
				return nil, err
			}
			defer w.conns.close()
			all, workloads = append(all, w), append(workloads, &w.workload)
		}
		if err := interleave(ctx, clients, s.each, workloads...); err != nil {
			return nil, err
		}
		for i, w := range all {
			if err := w.check(ctx, managers[i].pool[0]); err != nil {
				return nil, fmt.Errorf("%s: %w", s.sides[i].version, err)
			}
			figures[i] = append(figures[i], w.result(clients))
		}
	}
	return s.againstPeers(figures), nil
}

func (s *comparison) compareDeploy(ctx context.Context) ([]result, error) {
	figures := make([][]result, len(s.sides))
	for i, side := range s.sides {
		var err error
		if figures[i], err = s.joinAndDeploy(ctx, side.start); err != nil {
			return nil, fmt.Errorf("%s: %w", side.version, err)
		}
	}
	return s.againstPeers(figures), nil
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
