package datacmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
)

// TaskMoveFlags are the flags that drain and rebalance share.
type TaskMoveFlags struct {
	command.WaitFlags
	deadline time.Duration
}

// deadlineMargin is how much longer than the deadline a command waits by default, so that it sees
// the last tasks stop.
const deadlineMargin = 5 * time.Minute

// Register defines the flags on c. deadlineUsage is the help for --deadline.
func (f *TaskMoveFlags) Register(c *cobra.Command, deadlineUsage string) {
	c.Flags().DurationVar(&f.deadline, "deadline", 0, deadlineUsage+" (default: the service label skep.disruption.deadline, or 10m)")
	c.Flags().DurationVar(&f.Timeout, "timeout", 0, "Stop waiting after `TIME`; the operation continues (default: 5m after the deadline)")
	c.Flags().BoolVarP(&f.Quiet, "quiet", "q", false, "Suppress progress output")
}

// RequestedDeadline returns the value of --deadline, or nil if it was not given.
func (f *TaskMoveFlags) RequestedDeadline(c *cobra.Command) *durationpb.Duration {
	if !c.Flags().Changed("deadline") {
		return nil
	}
	return durationpb.New(f.deadline)
}

// WaitFor returns the wait flags for moves, with the default timeout filled in.
func (f *TaskMoveFlags) WaitFor(moves []*skep.TaskMove) command.WaitFlags {
	flags := f.WaitFlags
	if flags.Timeout == 0 {
		flags.Timeout = deadlineMargin
		for _, m := range moves {
			flags.Timeout = max(flags.Timeout, time.Until(m.Deadline.AsTime()).Round(time.Second)+deadlineMargin)
		}
	}
	return flags
}

// IsUnfinishedMove reports whether the move of a task is waiting, blocked or under way.
func IsUnfinishedMove(m *skep.TaskMove) bool {
	return m.State == skep.TaskMove_WAITING || m.State == skep.TaskMove_BLOCKED || m.State == skep.TaskMove_MOVING
}

// TaskMoveProgress summarizes moves out of a total, and names the one that matters most: a blocked move,
// else one under way, else a waiting one.
func TaskMoveProgress(moves []*skep.TaskMove, total int) output.Step {
	left := slices.DeleteFunc(slices.Clone(moves), func(m *skep.TaskMove) bool { return !IsUnfinishedMove(m) })
	s := output.Step{Done: total - len(left), All: total, Reached: len(left) == 0}
	if total == 0 {
		s.Text = "no tasks left"
		return s
	}
	s.Text = fmt.Sprintf("%d/%d tasks done", s.Done, s.All)
	for _, state := range []skep.TaskMove_State{skep.TaskMove_BLOCKED, skep.TaskMove_MOVING, skep.TaskMove_WAITING} {
		i := slices.IndexFunc(left, func(m *skep.TaskMove) bool { return m.State == state })
		if i < 0 {
			continue
		}
		s.Text += fmt.Sprintf("; %s is %s", left[i].Name, strings.ToLower(state.String()))
		if state == skep.TaskMove_BLOCKED {
			s.Text += " until " + left[i].Deadline.AsTime().Local().Format(time.TimeOnly)
		}
		s.Text += ": " + left[i].Reason
		break
	}
	return s
}
