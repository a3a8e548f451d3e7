package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
)

// moveFlags are the flags that drain and rebalance share.
type moveFlags struct {
	waitFlags
	deadline time.Duration
}

// deadlineMargin is how much longer than the deadline a command waits by default, so that it sees
// the last tasks stop.
const deadlineMargin = 5 * time.Minute

func (f *moveFlags) register(c *cobra.Command, deadlineUsage string) {
	c.Flags().DurationVar(&f.deadline, "deadline", 0, deadlineUsage+" (default: the service label skep.disruption.deadline, or 10m)")
	c.Flags().DurationVar(&f.timeout, "timeout", 0, "Stop waiting after `TIME`; the operation continues (default: 5m after the deadline)")
	c.Flags().BoolVarP(&f.quiet, "quiet", "q", false, "Suppress progress output")
}

// requestedDeadline returns the value of --deadline, or nil if it was not given.
func (f *moveFlags) requestedDeadline(c *cobra.Command) *durationpb.Duration {
	if !c.Flags().Changed("deadline") {
		return nil
	}
	return durationpb.New(f.deadline)
}

// waitFor returns the wait flags for moves, with the default timeout filled in.
func (f *moveFlags) waitFor(moves []*skep.TaskMove) waitFlags {
	flags := f.waitFlags
	if flags.timeout == 0 {
		flags.timeout = deadlineMargin
		for _, m := range moves {
			flags.timeout = max(flags.timeout, time.Until(m.Deadline.AsTime()).Round(time.Second)+deadlineMargin)
		}
	}
	return flags
}

func unfinished(m *skep.TaskMove) bool {
	return m.State == skep.TaskMove_WAITING || m.State == skep.TaskMove_BLOCKED || m.State == skep.TaskMove_MOVING
}

// moveProgress summarizes moves out of a total, and names the one that matters most: a blocked move,
// else one under way, else a waiting one.
func moveProgress(moves []*skep.TaskMove, total int) step {
	left := slices.DeleteFunc(slices.Clone(moves), func(m *skep.TaskMove) bool { return !unfinished(m) })
	s := step{done: total - len(left), all: total, reached: len(left) == 0}
	if total == 0 {
		s.text = "no tasks left"
		return s
	}
	s.text = fmt.Sprintf("%d/%d tasks done", s.done, s.all)
	for _, state := range []skep.TaskMove_State{skep.TaskMove_BLOCKED, skep.TaskMove_MOVING, skep.TaskMove_WAITING} {
		i := slices.IndexFunc(left, func(m *skep.TaskMove) bool { return m.State == state })
		if i < 0 {
			continue
		}
		s.text += fmt.Sprintf("; %s is %s", left[i].Name, strings.ToLower(state.String()))
		if state == skep.TaskMove_BLOCKED {
			s.text += " until " + left[i].Deadline.AsTime().Local().Format(time.TimeOnly)
		}
		s.text += ": " + left[i].Reason
		break
	}
	return s
}
