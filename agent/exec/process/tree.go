package process

import (
	"errors"

	"golang.org/x/sys/unix"
)

// killTree kills all descendants of this process, which must be a subreaper, and calls reaped for
// each.
//
// It only signals direct children, whose PIDs cannot be reused before they are reaped here.
// Grandchildren become children as their parents die.
func killTree(reaped func(pid int, status unix.WaitStatus)) error {
	for {
		found, err := killChildren()
		if err != nil {
			return err
		}
		options := 0
		if found == 0 {
			options = unix.WNOHANG // the scan may have missed a new child, so do not block
		}
		var status unix.WaitStatus
		pid, err := unix.Wait4(-1, &status, options, nil)
		switch {
		case errors.Is(err, unix.ECHILD):
			return nil
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return err
		case pid > 0:
			reaped(pid, status)
		}
	}
}

func killChildren() (found int, err error) {
	all, err := pids()
	if err != nil {
		return 0, err
	}
	self := unix.Getpid()
	for _, pid := range all {
		s, err := readStat(pid)
		if err != nil || s.ppid != self {
			continue
		}
		found++
		if err := unix.Kill(pid, unix.SIGKILL); err != nil && !errors.Is(err, unix.ESRCH) {
			return found, err
		}
	}
	return found, nil
}
