package stackcmd

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/cli/command"
	"skep/cli/servicecmd"
	"skep/internal/state"
)

// NewProjectLogsCommand returns "swarmctl logs", which acts on a Compose project.
func NewProjectLogsCommand(a *command.App) *cobra.Command {
	var project ProjectFlags
	var tail, until string
	flags := servicecmd.LogFlags{Merged: true}
	c := &cobra.Command{
		Use: "logs [SERVICE…]", Short: "Show the logs",
		Long: `Show the logs. Each replica's lines come oldest first, also across deploys.
Short logs are sorted by time. Long ones are sorted in portions as they arrive,
so the lines of different services can be out of order.`,
		Example: "  swarmctl logs -f -n 20 web\n  swarmctl logs --since 1h | grep -i error",
	}
	set := c.Flags()
	set.BoolVarP(&flags.Follow, "follow", "f", false, "Follow log output")
	set.StringVarP(&tail, "tail", "n", "all", "Show only the last `N` lines of each task")
	set.StringVar(&flags.Since, "since", "", "Begin at `TIME`: a timestamp, a date or an age (10m)")
	set.StringVar(&until, "until", "", "End at `TIME`")
	set.BoolVarP(&flags.Timestamps, "timestamps", "t", false, "Show timestamps")
	set.BoolVar(&flags.Raw, "no-log-prefix", false, "Do not prefix lines with the task name")
	set.BoolVar(&flags.NoColour, "no-color", false, "Do not colour the task names")
	set.BoolVar(&a.NoResolve, "no-resolve", false, "Do not map IDs to names") // replaces the global flag, which has -n
	project.register(c)
	c.MarkFlagsMutuallyExclusive("follow", "until")
	c.RunE = func(c *cobra.Command, args []string) error {
		if tail != "all" {
			n, err := strconv.ParseInt(tail, 10, 32)
			if err != nil {
				return command.UsageError(c, fmt.Errorf("--tail %q is neither a number nor all", tail))
			}
			flags.Tail, flags.OnlyNew = servicecmd.TailValue(max(n, 0)), n == 0
		}
		var valid bool
		if flags.Until, valid = command.ParseSince(until, time.Now()); !valid && until != "" {
			return fmt.Errorf("--until %q is neither a timestamp, such as 2026-01-02T15:04:05Z, nor a duration, such as 10m", until)
		}
		_, services, err := ProjectServices(c.Context(), a, project, args...)
		if err != nil {
			return err
		}
		if len(args) == 0 {
			services = withoutOneOffs(services)
		}
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		selector := &api.LogSelector{ServiceIds: servicecmd.ServicesWithLogs(a.Console, services)}
		if len(selector.ServiceIds) == 0 {
			return nil
		}
		return servicecmd.PrintLogs(c.Context(), a, control, selector, flags)
	}
	return c
}

func withoutOneOffs(services []*api.Service) []*api.Service {
	return slices.DeleteFunc(services, func(s *api.Service) bool { return state.IsOneOff(s.Spec) })
}
