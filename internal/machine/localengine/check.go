package localengine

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

// ReadCheck returns the last result of the health check of a task, whether it ran out of memory, and how long it ran.
func (e *Engine) ReadCheck(ctx context.Context, taskID string) (*skep.NodeCheck, error) {
	c, err := e.findContainer(ctx, taskID, client.ContainerListOptions{All: true, Filters: client.Filters{}})
	if err != nil {
		return nil, err
	}
	r, err := c.docker.ContainerInspect(ctx, c.id, client.ContainerInspectOptions{})
	if err != nil {
		return nil, fmt.Errorf("ask its Docker Engine for the task's health: %w", err)
	}
	check := lastCheck(r.Container)
	check.OutOfMemory = e.kills.ended(r.Container)
	check.RunTime = runTime(r.Container.State)
	return check, nil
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

// addFailedChecks inspects the tasks with data and a health check. Until the retries are used up, neither a listing nor
// a change of status shows that the check fails.
func (e *Engine) addFailedChecks(ctx context.Context, tasks []*skep.TaskContainer, running []container.Summary) {
	checked := map[string]bool{}
	for _, c := range running {
		checked[nameOf(c)] = strings.Contains(c.Status, "health")
	}
	for _, task := range tasks {
		if len(task.Mounts) == 0 || !checked[task.Name] {
			continue
		}
		r, err := e.Docker(ctx).ContainerInspect(ctx, task.Name, client.ContainerInspectOptions{})
		if err != nil || r.Container.State == nil || r.Container.State.Health == nil {
			continue // it may be gone by now
		}
		task.FailedChecks = uint32(r.Container.State.Health.FailingStreak)
	}
}

// countFailedChecks adds the failures in a row of a container's health check to a reading.
func (e *Engine) countFailedChecks(ctx context.Context, c container.Summary, reading *skep.TaskSockets) {
	if !strings.Contains(c.Status, "health") {
		return
	}
	r, err := e.Docker(ctx).ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
	if err != nil || r.Container.State == nil || r.Container.State.Health == nil {
		return // it may be gone by now
	}
	reading.FailedChecks = uint32(r.Container.State.Health.FailingStreak)
	if reading.FailedChecks > 0 {
		reading.ImageCheckRetries = uint32(max(e.imageCheck(ctx, r.Container.Image).Retries, 0))
	}
}

// imageCheck returns the health check of an image. It is empty if the image has none, or cannot be inspected.
func (e *Engine) imageCheck(ctx context.Context, imageID string) container.HealthConfig {
	image, err := e.Docker(ctx).ImageInspect(ctx, imageID)
	if err != nil || image.Config == nil || image.Config.Healthcheck == nil {
		return container.HealthConfig{}
	}
	return *image.Config.Healthcheck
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
