package localengine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
)

// defaultRetries is how often a health check must fail in a row if it does not say.
const defaultRetries = 3

// ReadCheck returns the last result of the health check of a task, and whether it ran out of memory.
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
	return check, nil
}

// lastCheck tells a kill by the failures in a row, because an engine lists every stopped container as unhealthy.
func lastCheck(c container.InspectResponse) *skep.NodeCheck {
	if c.State == nil || c.State.Health == nil || c.Config == nil || c.Config.Healthcheck == nil {
		return &skep.NodeCheck{}
	}
	health := c.State.Health
	check := &skep.NodeCheck{Killed: health.FailingStreak >= cmp.Or(c.Config.Healthcheck.Retries, defaultRetries)}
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
