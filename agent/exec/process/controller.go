package process

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"sync"
	"sync/atomic"

	"skep/agent/exec"
	"skep/api"
	"skep/api/skep"
	"skep/model"
)

// controller implements exec.Controller for a process.
type controller struct {
	executor *Executor
	dir      directory
	deps     exec.Dependencies
	life     exec.Lifetime
	// attachment is the session of a one-off task, until the start takes it.
	attachment atomic.Pointer[attachment]

	mu   sync.Mutex
	task *api.Task
	spec *skep.ProcessSpec
}

var (
	_ exec.ContainerStatuser = (*controller)(nil)
	_ exec.PortStatuser      = (*controller)(nil)
	_ exec.Logger            = (*controller)(nil)
)

func (c *controller) id() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.task.GetId()
}

func (c *controller) current() (*api.Task, *skep.ProcessSpec) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.task, c.spec
}

// Update stores the task for later operations. It does not change a running process.
func (c *controller) Update(ctx context.Context, task *api.Task) error {
	_, leave, err := c.life.Enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	spec, err := decode(task)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.task, c.spec = task, spec
	return nil
}

func (c *controller) Prepare(ctx context.Context) error {
	_, leave, err := c.life.Enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	i, err := c.executor.find(c.id())
	if err != nil {
		return err
	}
	if i != nil {
		return exec.ErrTaskPrepared
	}
	return c.prepare()
}

func (c *controller) Start(ctx context.Context) error {
	ctx, leave, err := c.life.Enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	i, err := c.executor.find(c.id())
	if err != nil {
		return err
	}
	if i == nil {
		if i, err = c.launchAttached(); err != nil {
			return err
		}
	}
	return c.awaitHealthy(ctx, i)
}

// awaitHealthy waits for the first successful probe. It stops a task that never becomes healthy.
func (c *controller) awaitHealthy(ctx context.Context, i *instance) error {
	check, err := c.health()
	if err != nil || check == nil {
		return err
	}
	probing, cancel := untilExit(ctx, i)
	defer cancel()
	err = check.waitHealthy(probing)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errExited):
		if failed := i.result(); failed != nil {
			return fmt.Errorf("exited before becoming healthy: %w", failed)
		}
		return nil // it exited successfully before a probe passed
	case context.Cause(ctx) != nil:
		return context.Cause(ctx)
	}
	return errors.Join(err, c.stop(ctx, i))
}

func (c *controller) Wait(ctx context.Context) error {
	ctx, leave, err := c.life.Enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	i, err := c.executor.find(c.id())
	if err != nil {
		return err
	}
	if i == nil {
		return fmt.Errorf("wait for task %s: it was not started on this machine, or its directory %s is gone", c.id(), c.dir)
	}
	check, err := c.health()
	if err != nil {
		c.executor.log.Warn("failed to set up health check", "task.id", c.id(), "err", err)
	}
	if check != nil {
		probing, cancel := untilExit(ctx, i)
		defer cancel()
		err := check.monitor(probing)
		if !errors.Is(err, errExited) && context.Cause(ctx) == nil {
			return errors.Join(err, c.stop(ctx, i))
		}
	}
	select {
	case <-i.exited:
		return i.result()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// errExited is the cause with which untilExit cancels its context.
var errExited = errors.New("the task has exited")

func untilExit(ctx context.Context, i *instance) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		select {
		case <-i.exited:
			cancel(errExited)
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		cancel(nil)
		wg.Wait()
	}
}

func (c *controller) Shutdown(ctx context.Context) error {
	return c.stopWith(ctx, c.stop)
}

func (c *controller) Terminate(ctx context.Context) error {
	return c.stopWith(ctx, func(ctx context.Context, i *instance) error { return i.terminate(ctx) })
}

// stopWith calls how if the task was started.
func (c *controller) stopWith(ctx context.Context, how func(context.Context, *instance) error) error {
	ctx, leave, err := c.life.Enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	i, err := c.executor.find(c.id())
	if err != nil || i == nil {
		return err
	}
	return how(ctx, i)
}

// stop stops the task gracefully, and kills it if the shim does not finish in time.
func (c *controller) stop(ctx context.Context, i *instance) error {
	_, spec := c.current()
	timeout := spec.GetStopDelay().AsDuration() + durationOr(spec.GetStopGrace(), defaultGrace) + shimTimeout
	return i.stop(ctx, timeout)
}

// Remove stops the task gracefully and deletes its resources.
func (c *controller) Remove(ctx context.Context) error {
	if err := c.Shutdown(ctx); err != nil {
		return err
	}
	_, leave, err := c.life.Enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	return c.executor.forget(c.id())
}

func (c *controller) Close() error {
	c.life.End()
	return nil
}

func (c *controller) ContainerStatus(context.Context) (*api.ContainerStatus, error) {
	i, err := c.executor.find(c.id())
	if err != nil || i == nil {
		return nil, err
	}
	status := &api.ContainerStatus{Pid: int32(i.run.Process.Pid)}
	select {
	case <-i.exited:
		status.ExitCode = int32(i.exit.Code)
		if i.exit.Lost {
			status.ExitCode = -1
		}
	default:
	}
	return status, nil
}

func (c *controller) PortStatus(context.Context) (*api.PortStatus, error) {
	task, _ := c.current()
	ports := model.HostPorts(task)
	var held allocation
	_, err := c.dir.read(allocationFile, &held)
	if err != nil || len(ports) == 0 || len(held.Ports) == 0 {
		return nil, err
	}
	return &api.PortStatus{Ports: withHostPorts(ports, held.Ports)}, nil
}

func (c *controller) Logs(ctx context.Context, options exec.LogOptions) iter.Seq2[exec.LogMessage, error] {
	return func(yield func(exec.LogMessage, error) bool) {
		ctx, leave, err := c.life.Enter(ctx)
		if err != nil {
			yield(exec.LogMessage{}, err)
			return
		}
		defer leave()
		readLogs(ctx, c.dir, options, c.finished)(yield)
	}
}

// finished reports whether the task's logs are complete.
func (c *controller) finished() (bool, error) {
	if _, err := os.Stat(string(c.dir)); errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	_, err := os.Stat(c.dir.path(exitFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
