package servicecmd

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/engine/nodelink"
	"skep/model"
)

// lossNotice is how long a task may run on after its session before the user is told. A task that
// fails to start loses its session too, and has a better explanation.
const lossNotice = 2 * time.Second

// attach connects to the task of a held job, starts it and returns its exit status.
func (o *oneOff) attach(ctx context.Context, streams *skep.TaskStreams) (int, error) {
	task, err := o.await(ctx, func(t *api.Task) bool { return t.GetStatus().GetState() >= api.TaskState_READY })
	if err != nil {
		return 0, err
	}
	o.prepared = task
	if !model.Wanted(task.GetDesiredState()) || task.GetStatus().GetState() > api.TaskState_COMPLETE {
		return 0, notCompleted(task)
	}
	sessionCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	resized := make(chan os.Signal, 1)
	if streams.GetTerminal() != nil {
		signal.Notify(resized, syscall.SIGWINCH)
		defer signal.Stop(resized)
		streams = &skep.TaskStreams{Stdin: streams.GetStdin(), Terminal: TerminalSize(o.App.Console)}
	}
	selector := &skep.TaskSelector{ServiceId: o.job.GetServiceId(), Instance: task.GetId()}
	request := &skep.AttachRequest{Task: selector, Streams: streams}
	session, err := nodelink.Attach(sessionCtx, skep.NewJobStreamsClient(o.Conn.GRPC), request)
	if err != nil {
		return 0, err
	}
	o.attached, o.runsOn = true, !nodelink.Interactive(streams)
	if err := o.start(ctx, task); err != nil {
		return 0, err
	}
	finished, restore := connectStreams(o.App.Console, session, streams.GetStdin(), streams.GetTerminal() != nil, cancel)
	defer restore()
	var resizer sync.WaitGroup
	defer resizer.Wait()
	defer cancel(nil)
	resizer.Go(func() {
		for {
			select {
			case <-resized:
				forwardSignal(o.App, session, syscall.SIGWINCH)
			case <-sessionCtx.Done():
				return
			}
		}
	})
	return o.outcome(ctx, func() commandEnd {
		defer cancel(nil) // the task must not wait for a session that has failed
		select {
		case end := <-finished:
			if cause := context.Cause(sessionCtx); end.err != nil && cause != nil {
				end.err = cause
			}
			return end
		case <-sessionCtx.Done():
			return commandEnd{err: context.Cause(sessionCtx)}
		}
	})
}

// start starts the task. The request is safe to repeat.
func (o *oneOff) start(ctx context.Context, task *api.Task) error {
	request := &skep.StartHeldJobRequest{ServiceId: o.job.GetServiceId(), TaskId: task.GetId()}
	for began := time.Now(); ; {
		_, err := skep.NewHeldJobsClient(o.Conn.GRPC).StartHeldJob(ctx, request)
		switch code := status.Code(err); {
		case err == nil:
			return nil
		case code != codes.Unavailable && code != codes.Unknown:
			return err
		case time.Since(began) > outageBudget:
			return o.unfollowed(err)
		}
		select {
		case <-time.After(command.PollInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// outcome waits for both the session and the task. Only the session knows that the output is complete,
// and only the managers know that the task was not stopped. It does not wait for awaitSession to return.
func (o *oneOff) outcome(ctx context.Context, awaitSession func() commandEnd) (int, error) {
	sessionEnded, taskEnded := make(chan commandEnd, 1), make(chan commandEnd, 1)
	go func() { sessionEnded <- awaitSession() }()
	var follower sync.WaitGroup
	defer follower.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	follower.Go(func() {
		var end commandEnd
		task, err := o.await(ctx, func(*api.Task) bool { return false })
		if end.err = err; err == nil {
			end.status, end.err = taskExitStatus(task)
		}
		taskEnded <- end
	})
	var session, task commandEnd
	var lost <-chan time.Time
	for awaited := 2; awaited > 0; {
		select {
		case task = <-taskEnded:
			if task.err != nil {
				return 0, task.err
			}
			awaited--
		case session = <-sessionEnded:
			if awaited--; session.err != nil {
				lost = time.After(lossNotice)
			}
		case <-lost:
			reason := o.Conn.ErrorText(session.err)
			if !o.runsOn {
				return 0, fmt.Errorf("the task is being stopped, because its session ended: %s", reason)
			}
			o.Warn("the output is incomplete; waiting for the task to end: " + reason)
		}
	}
	switch {
	case session.err != nil:
		return 0, fmt.Errorf("the task exited with status %d, but its output is incomplete: %s", task.status, o.Conn.ErrorText(session.err))
	case session.status != task.status:
		return 0, fmt.Errorf("the task exited with status %d, but its output ended with status %d", task.status, session.status)
	}
	return task.status, nil
}
