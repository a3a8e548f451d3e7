package docker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/agent/exec"
	"skep/api"
	"skep/model"
)

// defaultGrace is the stop grace period of a spec that sets none.
const defaultGrace = 10 * time.Second

// controller implements exec.Controller for a container.
type controller struct {
	executor *Executor
	// id is the task ID; container is the container's name or ID.
	id, container string
	deps          exec.Dependencies
	life          exec.Lifetime

	mu   sync.Mutex
	task *api.Task
}

var (
	_ exec.ContainerStatuser = (*controller)(nil)
	_ exec.PortStatuser      = (*controller)(nil)
	_ exec.Logger            = (*controller)(nil)
)

func (c *controller) currentTask() *api.Task {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.task
}

// Update stores the task for later operations. It does not change an existing container.
func (c *controller) Update(ctx context.Context, task *api.Task) error {
	_, leave, err := c.life.Enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	if err := check(task); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.task = task
	return nil
}

func (c *controller) Prepare(ctx context.Context) error {
	ctx, leave, err := c.life.Enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	found, err := c.inspect(ctx)
	if err != nil {
		return err
	}
	if found != nil {
		return exec.ErrTaskPrepared
	}
	err = c.create(ctx)
	if err != nil && !exec.IsTemporary(err) && !errors.Is(err, exec.ErrTaskPrepared) {
		err = errors.Join(err, c.removeFiles())
	}
	return err
}

func (c *controller) Start(ctx context.Context) error {
	ctx, leave, err := c.life.Enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	found, err := c.inspect(ctx)
	if err != nil {
		return err
	}
	if found == nil {
		return c.errNotFound()
	}
	if found.State.Status == container.StateCreated {
		_, err := c.executor.engine.Current(ctx).ContainerStart(ctx, found.ID, client.ContainerStartOptions{})
		if err != nil {
			return engineError(ctx, "start the container", err)
		}
	}
	err = c.waitFor(ctx, func(now *container.InspectResponse) (bool, error) {
		switch {
		case now == nil:
			return false, c.errNotFound()
		case now.State.Health == nil:
			return true, nil // if it has already exited, Wait reports that
		case !now.State.Running:
			if ended := exitError(now.State); ended != nil {
				return false, fmt.Errorf("exited before becoming healthy: %w", ended)
			}
			return true, nil // it exited successfully before a probe passed
		}
		return now.State.Health.Status == container.Healthy, unhealthy(now.State)
	})
	return c.stopUnhealthy(ctx, err)
}

func (c *controller) Wait(ctx context.Context) error {
	ctx, leave, err := c.life.Enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	err = c.waitFor(ctx, func(now *container.InspectResponse) (bool, error) {
		switch {
		case now == nil:
			return false, c.errNotFound()
		case now.State.Status == container.StateCreated:
			return false, fmt.Errorf("wait for container %s: it was never started", c.container)
		case !now.State.Running:
			return true, exitError(now.State)
		}
		return false, unhealthy(now.State)
	})
	if err = c.stopUnhealthy(ctx, err); exec.IsTemporary(err) || context.Cause(ctx) != nil {
		return err
	}
	return errors.Join(err, c.removeFiles())
}

// stopUnhealthy stops the container if err is errUnhealthy.
func (c *controller) stopUnhealthy(ctx context.Context, err error) error {
	if !errors.Is(err, errUnhealthy) {
		return err
	}
	return errors.Join(err, c.stop(ctx))
}

func (c *controller) Shutdown(ctx context.Context) error { return c.stopWith(ctx, c.stop) }

func (c *controller) Terminate(ctx context.Context) error { return c.stopWith(ctx, c.kill) }

// stopWith stops the container, if it is running, and removes its secrets and configs.
func (c *controller) stopWith(ctx context.Context, how func(context.Context) error) error {
	ctx, leave, err := c.life.Enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	found, err := c.inspect(ctx)
	if err != nil {
		return err
	}
	if found != nil && found.State.Running {
		if err := how(ctx); err != nil {
			return err
		}
	}
	return c.removeFiles()
}

// stop sends the stop signal and kills the container after the grace period.
func (c *controller) stop(ctx context.Context) error {
	timeout := graceSeconds(c.currentTask().GetSpec().GetContainer())
	_, err := c.executor.engine.Current(ctx).ContainerStop(ctx, c.container, client.ContainerStopOptions{Timeout: timeout})
	if errdefs.IsNotFound(err) {
		return nil
	}
	return engineError(ctx, "stop the container", err)
}

func (c *controller) kill(ctx context.Context) error {
	_, err := c.executor.engine.Current(ctx).ContainerKill(ctx, c.container, client.ContainerKillOptions{Signal: "SIGKILL"})
	if err != nil && !errdefs.IsNotFound(err) && !errdefs.IsConflict(err) { // already removed or exited
		return engineError(ctx, "kill the container", err)
	}
	return c.waitFor(ctx, func(now *container.InspectResponse) (bool, error) {
		return now == nil || !now.State.Running, nil
	})
}

// graceSeconds returns the stop grace period, rounded up to the engine's unit.
func graceSeconds(spec *api.ContainerSpec) *int {
	d := defaultGrace
	if spec.GetStopGracePeriod() != nil {
		d = spec.GetStopGracePeriod().AsDuration()
	}
	seconds := int(math.Ceil(d.Seconds()))
	return &seconds
}

// Remove stops the container gracefully and removes it with its anonymous volumes.
func (c *controller) Remove(ctx context.Context) error {
	if err := c.Shutdown(ctx); err != nil {
		return err
	}
	ctx, leave, err := c.life.Enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	found, err := c.inspect(ctx)
	if err != nil || found == nil {
		return err
	}
	c.executor.markUsed(found.Image)
	_, err = c.executor.engine.Current(ctx).ContainerRemove(ctx, found.ID,
		client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
	if errdefs.IsConflict(err) { // removal is already in progress
		return c.waitFor(ctx, func(now *container.InspectResponse) (bool, error) { return now == nil, nil })
	}
	if errdefs.IsNotFound(err) {
		return nil
	}
	return engineError(ctx, "remove the container", err)
}

func (c *controller) Close() error {
	c.life.End()
	return nil
}

func (c *controller) ContainerStatus(ctx context.Context) (*api.ContainerStatus, error) {
	found, err := c.inspect(ctx)
	if err != nil || found == nil {
		return nil, err
	}
	return &api.ContainerStatus{
		ContainerId: found.ID, Pid: int32(found.State.Pid), ExitCode: int32(found.State.ExitCode),
	}, nil
}

func (c *controller) PortStatus(ctx context.Context) (*api.PortStatus, error) {
	ports := model.HostPorts(c.currentTask())
	if len(ports) == 0 {
		return nil, nil
	}
	found, err := c.inspect(ctx)
	if err != nil || found == nil || found.NetworkSettings == nil || len(found.NetworkSettings.Ports) == 0 {
		return nil, err
	}
	return &api.PortStatus{Ports: withHostPorts(ports, found.NetworkSettings.Ports)}, nil
}
