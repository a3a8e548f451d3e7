package taskcontainer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/engine/inputshim"
	"skep/internal/engine/localengine"
	"skep/internal/engine/nodelink"
	"skep/internal/state"
	"skep/model"
)

// An engine's statuses for a program that cannot be executed or found. It tries no second start then.
const statusCannotExecute, statusNotFound = 126, 127

var errDetached = errors.New("its Docker Engine closed the task's output before the task had ended")

// HeldTask returns the container of a held job's task. Other containers cannot be attached to.
func (f *Finder) HeldTask(ctx context.Context, taskID string) (nodelink.HeldTask, error) {
	filters := client.Filters{}.Add("label", state.HeldLabel)
	c, err := Find(ctx, f.Engine, taskID, client.ContainerListOptions{All: true, Filters: filters})
	if err != nil {
		return nil, err
	}
	return c, nil
}

// RemoveAbandoned removes the containers of one-off tasks that would wait for ever for the input of an
// earlier swarmd's sessions. It must be called before any session begins.
func (f *Finder) RemoveAbandoned(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, localengine.InfoTimeout)
	defer cancel()
	docker := f.Engine.Docker(ctx)
	filters := client.Filters{}.Add("label", state.HeldLabel).Add("status", "created", "running")
	found, err := docker.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: filters})
	errs := []error{err}
	for _, item := range found.Items {
		c := &Container{Docker: docker, ID: item.ID}
		inspected, err := c.inspect(ctx)
		if err == nil && localengine.IsTask(item.Labels, item.Names...) && (inspected.Config.OpenStdin || inspected.Config.Tty) {
			err = c.remove(ctx)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (c *Container) inspect(ctx context.Context) (container.InspectResponse, error) {
	r, err := c.Docker.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
	return r.Container, err
}

// remove kills the container or, unlike a signal, keeps it from starting.
func (c *Container) remove(ctx context.Context) error {
	_, err := c.Docker.ContainerRemove(ctx, c.ID, client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
	return err
}

// mainProcess is the command of a container that the engine's agent starts.
type mainProcess struct {
	*streams
	input       io.Writer
	interactive bool
	size        atomic.Pointer[skep.TerminalSize]

	// settled is closed once the fields below are set.
	settled chan struct{}
	end     *container.State
	err     error
}

// Attach implements nodelink.HeldTask.
func (c *Container) Attach(ctx context.Context, want *skep.TaskStreams) (nodelink.Process, error) {
	created, err := c.inspect(ctx)
	if err != nil {
		return nil, err
	}
	config := created.Config
	if config.OpenStdin != want.GetStdin() || config.Tty != (want.GetTerminal() != nil) {
		return nil, model.Errorf(model.Invalid, "the task was created with other streams than those requested")
	}
	if nodelink.NeedsInputShim(want) {
		if err := c.installInputShim(ctx, created); err != nil {
			return nil, fmt.Errorf("prepare the task's input: %w", err)
		}
	}
	if err := c.checkNetworks(ctx, created); err != nil {
		return nil, err
	}
	connect := func(ctx context.Context) (client.HijackedResponse, error) {
		r, err := c.Docker.ContainerAttach(ctx, c.ID, client.ContainerAttachOptions{
			Stream: true, Stdin: config.OpenStdin, Stdout: true, Stderr: true, DetachKeys: detachKeys,
		})
		return r.HijackedResponse, err
	}
	p := &mainProcess{interactive: nodelink.Interactive(want), settled: make(chan struct{})}
	if p.streams, err = c.openStreams(ctx, config.Tty, connect, c.probe); err != nil {
		return nil, err
	}
	if p.input = p.conn.Conn; nodelink.NeedsInputShim(want) {
		p.input = inputshim.Writer{To: p.conn.Conn}
	}
	p.helpers.Go(func() {
		defer close(p.settled)
		<-p.drained
		p.end, p.err = p.finalState(time.Now()) // a slow session may outlast the container
	})
	// Only a start after this point leaves no byte behind.
	if pid, exited, err := c.probe(ctx); err != nil || pid != 0 || exited {
		p.Close()
		return nil, errors.Join(err, nodelink.ErrNotHeld)
	}
	p.size.Store(want.GetTerminal())
	p.helpers.Go(func() {
		<-p.located // a container has no terminal before it runs
		p.applySize()
	})
	return p, nil
}

// checkNetworks fails if the engine has removed a network of a container that has yet to start. The start would fail,
// which closes the streams, and the agent's second attempt would run without them. swarmctl recognizes the error.
func (c *Container) checkNetworks(ctx context.Context, created container.InspectResponse) error {
	if created.NetworkSettings == nil {
		return nil
	}
	for name := range created.NetworkSettings.Networks {
		if name == network.NetworkBridge { // a task without networks lists it, even if the engine has none
			continue
		}
		if _, err := c.Docker.NetworkInspect(ctx, name, client.NetworkInspectOptions{}); errdefs.IsNotFound(err) {
			return model.Errorf(model.Precondition, "network %s not found: its Docker Engine has just removed it, so run the command again", name)
		}
	}
	return nil
}

func (c *Container) probe(ctx context.Context) (pid int, exited bool, err error) {
	inspected, err := c.inspect(ctx)
	if err != nil {
		return 0, false, err
	}
	s := inspected.State
	return s.Pid, !s.Running && (s.Status != container.StateCreated || s.Error != ""), nil
}

// installInputShim copies the shim into the container, with the command that the engine would have run.
func (c *Container) installInputShim(ctx context.Context, created container.InspectResponse) error {
	entrypoint, ok := inputshim.Unwrap(created.Config.Entrypoint)
	if !ok {
		return errors.New("the container does not start with the input shim")
	}
	args := created.Config.Cmd
	if len(entrypoint) == 0 {
		image, err := c.Docker.ImageInspect(ctx, created.Image)
		if err != nil {
			return err
		}
		if defaults := image.Config; defaults != nil {
			if entrypoint = defaults.Entrypoint; len(args) == 0 {
				args = defaults.Cmd
			}
		}
	}
	argv := slices.Concat(entrypoint, args)
	if len(argv) == 0 {
		return model.Errorf(model.Invalid, "the image has no command: give one after --")
	}
	archive, w := io.Pipe()
	written := make(chan struct{})
	go func() {
		defer close(written)
		w.CloseWithError(inputshim.WriteArchive(w, argv))
	}()
	_, err := c.Docker.CopyToContainer(ctx, c.ID, client.CopyToContainerOptions{DestinationPath: inputshim.Dir, Content: archive})
	_ = archive.Close()
	<-written
	return err
}

// finalState returns the state of a container whose output ended at the given time. The engine also
// ends it when a start fails, which its agent may then repeat.
func (p *mainProcess) finalState(outputEnded time.Time) (*container.State, error) {
	select {
	case <-p.exited:
	case <-time.After(localengine.InfoTimeout):
	}
	inspected, err := p.container.inspect(p.ctx)
	if err != nil {
		return nil, fmt.Errorf("the task's exit status is unknown: %w", err)
	}
	s := inspected.State
	finished, _ := time.Parse(time.RFC3339Nano, s.FinishedAt)
	switch {
	case s.Status != container.StateCreated && (s.Running || finished.After(outputEnded)):
		return nil, errDetached
	case s.Status == container.StateCreated && s.ExitCode != statusCannotExecute && s.ExitCode != statusNotFound:
		return nil, fmt.Errorf("its Docker Engine did not start the task: %s", s.Error)
	}
	return s, nil
}

func (p *mainProcess) Write(data []byte) (int, error) { return p.input.Write(data) }

func (p *mainProcess) CloseWrite() error { return inputshim.Writer{To: p.conn.Conn}.End() }

func (p *mainProcess) Resize(size *skep.TerminalSize) {
	p.size.Store(size)
	p.applySize()
}

func (p *mainProcess) applySize() {
	size := p.size.Load()
	if size.GetRows() == 0 || size.GetColumns() == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(p.ctx, localengine.InfoTimeout)
	defer cancel()
	options := client.ContainerResizeOptions{Height: uint(size.GetRows()), Width: uint(size.GetColumns())}
	_, _ = p.container.Docker.ContainerResize(ctx, p.container.ID, options) // fails unless it runs
}

func (p *mainProcess) Signal(signal syscall.Signal) {
	ctx, cancel := context.WithTimeout(p.ctx, localengine.InfoTimeout)
	defer cancel()
	options := client.ContainerKillOptions{Signal: strconv.Itoa(int(signal))}
	_, _ = p.container.Docker.ContainerKill(ctx, p.container.ID, options) // fails unless it runs
}

func (p *mainProcess) Wait(stdout, stderr io.Writer) (int, error) {
	return p.copyOutput(stdout, stderr, func() (int, error) {
		if <-p.settled; p.err != nil {
			return 0, p.err
		}
		if p.end.Status == container.StateCreated {
			fmt.Fprintln(stderr, p.end.Error)
		}
		return p.end.ExitCode, nil
	})
}

// Close also removes an interactive container that has not ended, because nothing can reach it any more.
func (p *mainProcess) Close() {
	p.streams.Close()
	if p.interactive && p.end == nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(p.ctx), startTimeout)
		defer cancel()
		_ = p.container.remove(ctx) // a failure means that it is gone, or that the engine is
	}
}
