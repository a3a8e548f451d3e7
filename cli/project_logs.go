package cli

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/internal/state"
)

func newProjectLogsCommand(a *app) *cobra.Command {
	var project projectFlags
	var tail, until string
	flags := logFlags{merged: true}
	c := &cobra.Command{
		Use: "logs [SERVICE…]", Short: "Show the logs",
		Long: `Show the logs. Each replica's lines come oldest first, also across deploys.
Short logs are sorted by time. Long ones are sorted in portions as they arrive,
so the lines of different services can be out of order.`,
		Example: "  swarmctl logs -f -n 20 web\n  swarmctl logs --since 1h | grep -i error",
	}
	set := c.Flags()
	set.BoolVarP(&flags.follow, "follow", "f", false, "Follow log output")
	set.StringVarP(&tail, "tail", "n", "all", "Show only the last `N` lines of each task")
	set.StringVar(&flags.since, "since", "", "Begin at `TIME`: a timestamp, a date or an age (10m)")
	set.StringVar(&until, "until", "", "End at `TIME`")
	set.BoolVarP(&flags.timestamps, "timestamps", "t", false, "Show timestamps")
	set.BoolVar(&flags.raw, "no-log-prefix", false, "Do not prefix lines with the task name")
	set.BoolVar(&flags.noColour, "no-color", false, "Do not colour the task names")
	set.BoolVar(&a.noResolve, "no-resolve", false, "Do not map IDs to names") // replaces the global flag, which has -n
	project.register(c)
	c.MarkFlagsMutuallyExclusive("follow", "until")
	c.RunE = func(c *cobra.Command, args []string) error {
		if tail != "all" {
			n, err := strconv.ParseInt(tail, 10, 32)
			if err != nil {
				return usageError(c, fmt.Errorf("--tail %q is neither a number nor all", tail))
			}
			flags.tail, flags.onlyNew = tailValue(max(n, 0)), n == 0
		}
		var valid bool
		if flags.until, valid = parseSince(until, time.Now()); !valid && until != "" {
			return fmt.Errorf("--until %q is neither a timestamp, such as 2026-01-02T15:04:05Z, nor a duration, such as 10m", until)
		}
		_, services, err := a.projectServices(c.Context(), project, args...)
		if err != nil {
			return err
		}
		if len(args) == 0 {
			services = withoutOneOffs(services)
		}
		control, err := a.conn.control()
		if err != nil {
			return err
		}
		selector := &api.LogSelector{ServiceIds: a.servicesWithLogs(services)}
		if len(selector.ServiceIds) == 0 {
			return nil
		}
		return a.logs(c.Context(), control, selector, flags)
	}
	return c
}

func withoutOneOffs(services []*api.Service) []*api.Service {
	return slices.DeleteFunc(services, func(s *api.Service) bool { return state.IsOneOff(s.Spec) })
}
