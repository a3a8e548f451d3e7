package docker

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/agent/exec"
)

// look returns the task's container as it is now, nil when there is none.
func (c *controller) look(ctx context.Context) (*container.InspectResponse, error) {
	found, err := c.executor.engine.ContainerInspect(ctx, c.container, client.ContainerInspectOptions{})
	switch {
	case errdefs.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, explain(ctx, "inspect the container", err)
	case found.Container.Config.Labels[labelTaskID] != c.id:
		return nil, nil // somebody else's, of the same name
	}
	return &found.Container, nil
}

// follow looks at the container, and again each time that something has happened to it, until done says
// that it is, or fails.
func (c *controller) follow(ctx context.Context, done func(now *container.InspectResponse) (bool, error)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	begin := time.Now()
	var events client.EventsResult
	for {
		now, err := c.look(ctx)
		if err != nil {
			return err
		}
		if ok, err := done(now); ok || err != nil {
			return err
		}
		if events.Messages == nil {
			// The engine begins to listen only after it has answered: what happens until then is what it
			// remembers, or what the next look sees.
			events = c.executor.engine.Events(ctx, client.EventsListOptions{
				Since: strconv.FormatInt(begin.Unix(), 10),
				Filters: make(client.Filters).Add("type", "container").Add("container", c.container).
					Add("event", "start", "die", "destroy", "health_status"),
			})
			continue
		}
		select {
		case <-events.Messages:
		case err := <-events.Err:
			return explain(ctx, "watch container events", err)
		}
	}
}

// gone is what becomes of a task whose container is not there.
func (c *controller) gone() error {
	return fmt.Errorf("container %s not found: it was removed externally or never created", c.container)
}

// exit is how a container ended as Wait says it.
func exit(state *container.State) error {
	switch {
	case state.ExitCode == 0:
		return nil
	case state.Error != "":
		return &exec.ExitError{Code: state.ExitCode, Cause: errors.New(state.Error)}
	case state.OOMKilled:
		return &exec.ExitError{Code: state.ExitCode, Cause: errors.New("out of memory: the task exceeded its memory limit; raise the limit or reduce its usage")}
	}
	return &exec.ExitError{Code: state.ExitCode}
}

var errUnhealthy = errors.New("task: unhealthy container")

// unhealthy returns an error when the health check has given the container up: with what the last probe said.
func unhealthy(state *container.State) error {
	if state.Health == nil || state.Health.Status != container.Unhealthy {
		return nil
	}
	if log := state.Health.Log; len(log) > 0 {
		const longest = 200
		said := strings.TrimSpace(log[len(log)-1].Output)
		if len(said) > longest {
			said = strings.ToValidUTF8(said[:longest], "") + "…"
		}
		if said != "" {
			return fmt.Errorf("%w: %s", errUnhealthy, said)
		}
	}
	return errUnhealthy
}
