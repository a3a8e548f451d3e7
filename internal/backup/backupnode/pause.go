package backupnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"skep/internal/engine/engineclient"
	"skep/internal/sys/backoff"
)

const (
	// pauserName is the first argument under which swarmd runs [PauserMain].
	pauserName = "skep-backup-pause"
	// exitExpired is the pauser's exit status if the limit has ended the pause.
	exitExpired = 3
	// resumePatience is how long the pauser tries to resume a container, as while its engine restarts.
	resumePatience = 10 * time.Minute
)

var errPauseExpired = errors.New("the pause has reached its limit")

// activePause is a pause in progress.
type activePause struct {
	// ctx ends when the containers resume.
	ctx context.Context //nolint:containedctx // it is the result of the pause, not an argument
	// release resumes them. It returns how long the pause took, and an error unless it has lasted until now.
	release func() (time.Duration, error)
}

// pause starts the process that pauses containers, and returns once it has.
func pause(ctx context.Context, socket string, ids []string, limit time.Duration) (activePause, error) {
	var messages strings.Builder
	pauser := &exec.Cmd{
		Path: "/proc/self/exe", Args: append([]string{pauserName, socket, limit.String()}, ids...),
		Stderr: &messages, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	lifeline, err := pauser.StdinPipe()
	if err != nil {
		return activePause{}, err
	}
	ready, err := pauser.StdoutPipe()
	if err != nil {
		return activePause{}, err
	}
	began := time.Now()
	if err := pauser.Start(); err != nil {
		return activePause{}, fmt.Errorf("start the process that pauses the writers: %w", err)
	}
	_, notReady := ready.Read(make([]byte, 1))
	paused, resumed := context.WithCancel(ctx)
	context.AfterFunc(paused, func() { _ = lifeline.Close() })
	var took time.Duration
	var failure error
	var exited sync.WaitGroup
	exited.Go(func() {
		defer resumed()
		switch err := pauser.Wait(); {
		case pauser.ProcessState.ExitCode() == exitExpired:
			failure = errPauseExpired
		case err != nil:
			failure = fmt.Errorf("pause the writers: %s (%w)", strings.TrimSpace(messages.String()), err)
		}
		took = time.Since(began)
	})
	h := activePause{paused, func() (time.Duration, error) {
		resumed()
		exited.Wait()
		return took, failure
	}}
	if notReady != nil {
		_, err := h.release()
		return activePause{}, errors.Join(err, ctx.Err())
	}
	return h, nil
}

// IsPauser reports whether this process was started to pause containers. Its main function must then call [PauserMain].
func IsPauser() bool { return os.Args[0] == pauserName && len(os.Args) > 3 }

// PauserMain pauses containers, writes a byte, and resumes them when its input ends or the limit is reached.
// It returns the exit status, which is 0 only if they were paused until the input ended.
func PauserMain() int {
	socket, ids := os.Args[1], os.Args[3:]
	limit, _ := time.ParseDuration(os.Args[2])
	signal.Ignore(syscall.SIGPIPE, syscall.SIGHUP) // swarmd may be gone
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	allowed, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	err := pauseAll(allowed, socket, ids)
	status := 0
	if allowed.Err() != nil {
		status = exitExpired
	} else if err == nil {
		released := make(chan struct{})
		_, _ = os.Stdout.WriteString("\n") // if swarmd is gone, the input has ended too
		go func() {
			defer close(released)
			_, _ = io.Copy(io.Discard, os.Stdin)
		}()
		select {
		case <-released:
		case <-allowed.Done():
			status = exitExpired
		case <-ctx.Done():
			err = errors.New("the pause was interrupted")
		}
	}
	if err = errors.Join(err, resumeAll(context.Background(), socket, ids)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return status
}

// pauseAll returns when the engine has answered for every container. That can take long for one which a copy has locked, so
// each container is resumed as soon as allowed has ended. The caller resumes them again, and so learns of a failure.
func pauseAll(allowed context.Context, socket string, ids []string) error {
	ctx := context.WithoutCancel(allowed)
	waiting, answered := context.WithCancel(allowed)
	var resuming sync.WaitGroup
	defer resuming.Wait()
	defer answered()
	return eachContainer(socket, ids, func(docker *client.Client, id string) error {
		// No deadline: a request that was given up could take effect after the container was resumed.
		_, err := docker.ContainerPause(ctx, id, client.ContainerPauseOptions{})
		resuming.Go(func() {
			<-waiting.Done()
			if allowed.Err() != nil {
				_ = resumeAll(ctx, socket, []string{id})
			}
		})
		return unlessStopped(err)
	})
}

func resumeAll(ctx context.Context, socket string, ids []string) error {
	ctx, cancel := context.WithTimeout(ctx, resumePatience)
	defer cancel()
	return eachContainer(socket, ids, func(docker *client.Client, id string) error {
		for retry := (backoff.Backoff{Initial: 100 * time.Millisecond, Max: time.Second}); ; {
			_, err := docker.ContainerUnpause(ctx, id, client.ContainerUnpauseOptions{})
			if err == nil {
				return nil
			}
			found, inspectErr := docker.ContainerInspect(ctx, id, client.ContainerInspectOptions{})
			if errdefs.IsNotFound(inspectErr) || inspectErr == nil && !found.Container.State.Paused {
				return nil
			}
			if retry.Wait(ctx) != nil {
				return fmt.Errorf("resume container %.12s: %w", id, err)
			}
		}
	})
}

// eachContainer acts on all containers at once.
func eachContainer(socket string, ids []string, act func(docker *client.Client, id string) error) error {
	engine, err := engineclient.AtSocket(socket)
	if err != nil {
		return err
	}
	defer func() { _ = engine.Close() }()
	docker, failures := engine.Current(context.Background()), make([]error, len(ids))
	var calls sync.WaitGroup
	for i, id := range ids {
		calls.Go(func() { failures[i] = act(docker, id) })
	}
	calls.Wait()
	return errors.Join(failures...)
}

// unlessStopped drops the error for a container that has stopped, and so no longer writes.
func unlessStopped(err error) error {
	if errdefs.IsNotFound(err) || errdefs.IsConflict(err) {
		return nil
	}
	return err
}
