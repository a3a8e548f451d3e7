package process

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// StopAll stops the running tasks in dir, a Config.Dir, and waits for them. It is meant for a
// machine that shuts down, and needs no Executor. Each task gets its stop delay, stop signal and
// grace period, and its controller then reports exec.ErrNodeStopped.
func StopAll(ctx context.Context, dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("list the tasks: %w", err)
	}
	boot, err := bootID()
	if err != nil {
		return err
	}
	errs := make([]error, len(entries))
	var stopping sync.WaitGroup
	for n, entry := range entries {
		if !entry.IsDir() {
			continue
		}
		stopping.Go(func() {
			if err := stopForShutdown(ctx, directory(filepath.Join(dir, entry.Name())), boot); err != nil {
				errs[n] = fmt.Errorf("stop task %s: %w", entry.Name(), err)
			}
		})
	}
	stopping.Wait()
	return errors.Join(errs...)
}

func stopForShutdown(ctx context.Context, dir directory, boot string) error {
	var run runRecord
	started, err := dir.read(runFile, &run)
	if errors.Is(err, errDamaged) { // torn by a machine crash, which also killed the task
		return nil
	}
	if !started || run.precedes(boot) {
		return err
	}
	shim, err := openPidfd(run.Shim)
	if errors.Is(err, errGone) {
		return nil
	}
	if err != nil {
		return err
	}
	defer shim.close()
	if _, err := os.Stat(dir.path(exitFile)); err == nil { // the shim has exited and was not reaped yet
		return nil
	}
	// The task must stop even if the disk is full.
	marked := os.WriteFile(dir.path(shutdownFile), nil, 0o600)
	if err := shim.signal(signalStop); err != nil {
		return errors.Join(marked, err)
	}
	defer context.AfterFunc(ctx, shim.interrupt)()
	if !shim.wait() {
		return errors.Join(marked, context.Cause(ctx))
	}
	return marked
}
