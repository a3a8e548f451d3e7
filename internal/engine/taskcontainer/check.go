package taskcontainer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
	"skep/internal/state"
)

// ReadCheck returns the last result of the health check of a task, whether it ran out of memory, and whether and
// how long it ran.
func (f *Finder) ReadCheck(ctx context.Context, taskID string) (*skep.NodeCheck, error) {
	c, err := Find(ctx, f.Engine, taskID, client.ContainerListOptions{All: true, Filters: client.Filters{}})
	if err != nil {
		return nil, err
	}
	r, err := c.Docker.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
	if err != nil {
		return nil, fmt.Errorf("ask its Docker Engine for the task's health: %w", err)
	}
	check := lastCheck(r.Container)
	check.OutOfMemory = f.Kills.Ended(r.Container)
	check.RunTime = runTime(r.Container.State)
	check.NeverStarted = diedBeforeStart(r.Container.State)
	return check, nil
}

// diedBeforeStart reports whether the engine has begun to remove a container that has never run.
func diedBeforeStart(s *container.State) bool {
	if s == nil || !s.Dead {
		return false
	}
	started, err := time.Parse(time.RFC3339Nano, s.StartedAt)
	return err == nil && started.IsZero()
}

// runTime returns how long a container ran, or nil if it has not exited.
func runTime(s *container.State) *durationpb.Duration {
	if s == nil || s.Running {
		return nil
	}
	started, _ := time.Parse(time.RFC3339Nano, s.StartedAt) // zero if it never started
	finished, _ := time.Parse(time.RFC3339Nano, s.FinishedAt)
	if started.IsZero() || finished.Before(started) {
		return nil
	}
	return durationpb.New(finished.Sub(started))
}

// lastCheck tells a kill by the failures in a row, because an engine lists every stopped container as unhealthy.
func lastCheck(c container.InspectResponse) *skep.NodeCheck {
	if c.State == nil || c.State.Health == nil || c.Config == nil || c.Config.Healthcheck == nil {
		return &skep.NodeCheck{}
	}
	health := c.State.Health
	check := &skep.NodeCheck{Killed: health.FailingStreak >= cmp.Or(c.Config.Healthcheck.Retries, state.DefaultCheckRetries)}
	// The streak omits the start period. The last probe may have been killed with the container before it printed anything.
	for _, probe := range slices.Backward(health.Log) {
		if probe.ExitCode == 0 {
			break
		}
		if strings.TrimSpace(probe.Output) != "" {
			check.Output = strings.ToValidUTF8(probe.Output, "\uFFFD")
			break
		}
		check.Output = fmt.Sprintf("no output, exit status %d", probe.ExitCode)
	}
	return check
}
