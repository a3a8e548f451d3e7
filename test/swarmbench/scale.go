package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"
)

// tasksPerAgent is the load of each agent in the scale benchmark.
const tasksPerAgent = 10

func scaleCommand() *cobra.Command {
	s := &suite{}
	var sizes []int
	var svg string
	c := &cobra.Command{
		Use: "scale", Short: "Measure a manager's CPU time and memory at several swarm sizes", Args: cobra.NoArgs,
		Long: `For each size, start a new manager, join that many simulated agents and deploy
ten tasks per agent. Report the manager's CPU time from creating the service
until all tasks run, and its peak resident memory since it started.`,
		RunE: func(c *cobra.Command, _ []string) error {
			if slices.Sort(sizes); len(sizes) == 0 || sizes[0] < 1 {
				return errors.New("--agents must list positive numbers")
			}
			s.report = func(r result) error { return r.print(c.OutOrStdout(), c.ErrOrStderr()) }
			cpu, memory := series{title: "Manager CPU time per task (ms)"}, series{title: "Peak manager memory (MiB)"}
			for _, agents := range sizes {
				perTask, peak, err := s.costAt(c.Context(), agents)
				if err != nil {
					return fmt.Errorf("%d agents: %w", agents, err)
				}
				cpu.values, memory.values = append(cpu.values, perTask), append(memory.values, peak)
			}
			if svg == "" {
				return nil
			}
			return os.WriteFile(svg, []byte(plot(sizes, fmt.Sprintf("Agents, with %d tasks each", tasksPerAgent), cpu, memory)), 0o644)
		},
	}
	c.Flags().StringVar(&s.swarmd, "swarmd", "bin/swarmd", "path of the swarmd binary")
	c.Flags().IntSliceVar(&sizes, "agents", []int{500, 1000, 2000, 5000}, "numbers of agents")
	c.Flags().StringVar(&svg, "svg", "", "write a plot to this file")
	return c
}

// costAt reports and returns the manager's CPU time per task in milliseconds, and its peak memory in MiB.
func (s *suite) costAt(ctx context.Context, agents int) (perTask, peak float64, err error) {
	m, err := s.newManager(ctx, "none")
	if err != nil {
		return 0, 0, err
	}
	defer m.close()
	f, err := startFleet(ctx, m.control, agents, m.addr)
	if err != nil {
		return 0, 0, err
	}
	defer f.close()
	joined, err := usageOf(m.pid)
	if err != nil {
		return 0, 0, err
	}
	replicas := agents * tasksPerAgent
	d, err := deploy(ctx, m.control, f, replicas)
	if err != nil {
		return 0, 0, err
	}
	deployed, err := usageOf(m.pid) // before the check, which lists every task
	if err != nil {
		return 0, 0, err
	}
	if err := errors.Join(d.check(ctx, m.control, f, replicas), f.checkStayedReady(ctx, m.control)); err != nil {
		return 0, 0, fmt.Errorf("check failed: %w", err)
	}
	perTask, peak = milliseconds(deployed.cpu-joined.cpu)/float64(replicas), float64(deployed.peakRSS)/megabyte
	const check = "one running task per slot, spread evenly, and no node marked down"
	return perTask, peak, errors.Join(
		s.report(result{Bench: "scale", Params: fmt.Sprintf("agents=%d, CPU per task", agents), Value: perTask, Unit: "ms", Check: check,
			Detail: fmt.Sprintf("deployed in %s; %.2f ms per agent to join", round(d.took), milliseconds(joined.cpu)/float64(agents))}),
		s.report(result{Bench: "scale", Params: fmt.Sprintf("agents=%d, peak memory", agents), Value: peak, Unit: "MiB", Check: check,
			Detail: fmt.Sprintf("%d MiB before the deployment", joined.peakRSS/megabyte)}))
}
