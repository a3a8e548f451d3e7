package process

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"skep/agent/exec"
	"skep/internal/sys/backoff"
)

// instance is a task that was started on this machine.
type instance struct {
	task string
	dir  directory
	run  runRecord
	// shim is nil if the shim had already exited when the task was loaded.
	shim *pidfd
	// child is true if this process started the shim and must reap it.
	child bool
	// rebooted is true if the task was started before the machine's current boot.
	rebooted bool

	// exited is closed when all of the task's processes are gone. exit is valid from then on.
	exited chan struct{}
	exit   exitRecord
}

// load reads an instance from dir, or returns nil if the task never started. The caller must watch
// it. An error returned together with an instance is a cleanup failure.
func load(task string, dir directory) (*instance, error) {
	i := &instance{task: task, dir: dir, exited: make(chan struct{})}
	started, err := dir.read(runFile, &i.run)
	switch {
	case err != nil && !errors.Is(err, errDamaged):
		return nil, exec.Temporary(err)
	case (err != nil || !started) && locked(dir):
		return nil, beingStarted(task)
	case err != nil: // torn by a machine crash, which also killed the task
		i.rebooted = true
		return i, errors.Join(err, i.tryFinalize())
	case !started:
		return nil, nil
	}
	boot, err := bootID()
	if err != nil {
		return nil, exec.Temporary(err)
	}
	if i.run.precedes(boot) {
		i.rebooted = true
		i.run.Process = identity{} // the PID and session ID may have been reused
		return i, i.tryFinalize()
	}
	i.shim, err = openPidfd(i.run.Shim)
	if errors.Is(err, errGone) {
		return i, i.tryFinalize()
	}
	if err != nil {
		return nil, exec.Temporary(err)
	}
	if i.run.Process.Pid == 0 {
		i.shim.close()
		return nil, beingStarted(task)
	}
	return i, nil
}

// beingStarted is the error for a shim that a previous agent spawned and that is still starting.
func beingStarted(task string) error {
	return exec.Temporary(fmt.Errorf("task %s is still starting", task))
}

// locked reports whether a shim holds the task's lock.
func locked(dir directory) bool {
	file, err := os.Open(dir.path(lockFile))
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }() // also releases the lock
	return errors.Is(unix.Flock(int(file.Fd()), unix.LOCK_SH|unix.LOCK_NB), unix.EWOULDBLOCK)
}

// watch waits for the task to exit and records the result. It returns early, leaving the task
// running, when the executor is closed.
func (i *instance) watch(closing <-chan struct{}) error {
	if i.hasExited() || i.shim != nil && !i.shim.wait() {
		return nil
	}
	if i.child {
		reapChild(i.run.Shim.Pid)
	}
	return i.finalizeWithRetry(closing)
}

// exitReadTimeout is how long reading the exit record is retried.
const exitReadTimeout = time.Minute

// finalizeWithRetry retries finalize, so that a transient error such as EMFILE does not turn a
// completed task into a lost one.
func (i *instance) finalizeWithRetry(closing <-chan struct{}) error {
	retry := backoff.Backoff{Initial: 250 * time.Millisecond, Max: 32 * time.Second}
	for begin := time.Now(); ; {
		err := i.finalize()
		if !errors.Is(err, errExitUnreadable) {
			return err
		}
		if time.Since(begin) > exitReadTimeout {
			// Keep the unreadable file for diagnosis.
			err = errors.Join(err, i.markLost(err.Error()))
			close(i.exited)
			return err
		}
		select {
		case <-time.After(retry.Next()):
		case <-closing:
			return nil
		}
	}
}

// tryFinalize calls finalize once and leaves any retries to watch.
func (i *instance) tryFinalize() error {
	if err := i.finalize(); !errors.Is(err, errExitUnreadable) {
		return err
	}
	return nil
}

var errExitUnreadable = errors.New("cannot read the exit record")

// finalize sets i.exit after the shim has exited. With errExitUnreadable it has done nothing and
// can be retried. Other errors are cleanup failures.
func (i *instance) finalize() error {
	recorded, err := i.dir.read(exitFile, &i.exit)
	if err != nil && !errors.Is(err, errDamaged) {
		return fmt.Errorf("%w: %w", errExitUnreadable, err)
	}
	if !recorded {
		err = errors.Join(err, i.markLost("its shim exited without recording a status: it was killed, or the machine restarted"))
		err = errors.Join(err, i.dir.write(exitFile, i.exit))
	}
	close(i.exited)
	return err
}

// markLost marks the task as lost and does the cleanup that its shim could not.
func (i *instance) markLost(cause string) error {
	i.exit = exitRecord{Lost: true, Time: time.Now(), Cause: cause}
	err := sweep(i.task, i.run.Process)
	if err != nil {
		i.exit.Cause += "; " + err.Error()
	}
	var held allocation
	_, unread := i.dir.read(allocationFile, &held)
	return errors.Join(err, unread, held.release())
}

// result returns the result of Wait for a task that has exited.
func (i *instance) result() error {
	_, err := os.Stat(i.dir.path(shutdownFile))
	stoppedForShutdown := err == nil
	endedByReboot := i.rebooted && (i.exit.Lost || i.exit.Stopped)
	if stoppedForShutdown || endedByReboot {
		return exec.ErrNodeStopped
	}
	return i.exit.err()
}

// err converts the record to an error, or to nil for exit code 0.
func (e exitRecord) err() error {
	switch {
	case e.Lost:
		return fmt.Errorf("task: exit code unknown: %s", e.Cause)
	case e.Code == 0:
		return nil
	case e.Cause != "":
		return &exec.ExitError{Code: e.Code, Cause: errors.New(e.Cause)}
	}
	return &exec.ExitError{Code: e.Code}
}
