package process

import (
	"context"
	"errors"
	"io"
	"os"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/engine/inputshim"
	"skep/internal/engine/nodelink"
	"skep/internal/state"
	"skep/model"
)

var _ nodelink.HeldTask = (*controller)(nil)

// attachment is a session's side of the streams of a one-off task.
type attachment struct {
	streams
	controller *controller
	config     shimStreams
	// theirs are the descriptors for the shim.
	theirs []*os.File

	instance atomic.Pointer[instance]
	// launched is closed once the start has succeeded or failed, or will not happen.
	launched chan struct{}
}

// Attach implements nodelink.HeldTask.
func (c *controller) Attach(_ context.Context, want *skep.TaskStreams) (nodelink.Process, error) {
	if !c.held() {
		return nil, model.Errorf(model.NotFound, "the task is not that of a held job")
	}
	if i, err := c.executor.find(c.id()); err != nil || i != nil {
		return nil, errors.Join(err, nodelink.ErrNotHeld)
	}
	a := &attachment{
		controller: c, launched: make(chan struct{}),
		config: shimStreams{Attached: true, Terminal: want.GetTerminal() != nil, Input: nodelink.NeedsInputShim(want)},
	}
	var err error
	a.theirs, err = a.open(want.GetStdin(), want.GetTerminal())
	if err == nil && !c.attachment.CompareAndSwap(nil, a) {
		err = model.Errorf(model.Precondition, "another session is attached to the task")
	}
	if err != nil {
		a.handedOver(nil)
		a.close()
		return nil, err
	}
	return a, nil
}

func (c *controller) held() bool {
	task, _ := c.current()
	return state.Held(task.GetServiceAnnotations())
}

// launchAttached is launch for a task that may need a session.
func (c *controller) launchAttached() (*instance, error) {
	if !c.held() {
		return c.launch(shimStreams{}, nil)
	}
	a := c.attachment.Swap(nil)
	if a == nil {
		return nil, errors.New("swarmctl is not attached to the task: run it again")
	}
	i, err := c.launch(a.config, a.theirs)
	a.handedOver(i)
	return i, err
}

// handedOver closes this process's copies of the shim's descriptors. i is nil if nothing was started.
func (a *attachment) handedOver(i *instance) {
	closeAll(a.theirs)
	a.instance.Store(i)
	close(a.launched)
}

func (a *attachment) Write(data []byte) (int, error) {
	if a.config.Terminal {
		return a.stdin.Write(data)
	}
	return inputshim.Writer{To: a.stdin}.Write(data)
}

func (a *attachment) CloseWrite() error { return inputshim.Writer{To: a.stdin}.End() }

func (a *attachment) Signal(signal syscall.Signal) {
	if i := a.instance.Load(); i != nil && !i.hasExited() {
		_ = unix.Kill(-i.run.Process.Pid, signal)
	}
}

func (a *attachment) Exited() <-chan struct{} {
	if i := a.instance.Load(); i != nil {
		return i.exited
	}
	return nil // it may yet start
}

func (a *attachment) Wait(stdout, stderr io.Writer) (int, error) {
	if err := a.copyOutputs(stdout, stderr); err != nil {
		return 0, err
	}
	<-a.launched
	i := a.instance.Load()
	if i == nil {
		return 0, errors.New("the task did not start")
	}
	if <-i.exited; i.exit.Lost {
		return 0, i.exit.err()
	}
	return i.exit.Code, nil
}

func (a *attachment) Close() {
	if a.controller.attachment.CompareAndSwap(a, nil) {
		a.handedOver(nil)
	}
	a.close()
}
