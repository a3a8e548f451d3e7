package process

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"
)

// sweepTimeout limits the wait for killed processes to exit.
const sweepTimeout = 5 * time.Second

// sweep kills the remaining processes of a task whose shim has died, and waits for them. It finds
// them by session ID and by taskVariable in their environment.
func sweep(task string, process identity) error {
	marker := []byte(taskVariable + "=" + task)
	deadline := time.Now().Add(sweepTimeout)
	for {
		left, err := leftovers(marker, process)
		if err != nil || len(left) == 0 {
			return err
		}
		for _, h := range left {
			err = errors.Join(err, h.signal(syscall.SIGKILL))
		}
		for _, h := range left {
			if !h.waitUntil(deadline) {
				err = errors.Join(err, fmt.Errorf("a process of task %s did not exit after SIGKILL", task))
			}
			h.close()
		}
		if err != nil {
			return err
		}
	}
}

// leftovers returns pidfds for the live processes of a task.
func leftovers(marker []byte, process identity) ([]*pidfd, error) {
	all, err := pids()
	if err != nil {
		return nil, err
	}
	var found []*pidfd
	for _, pid := range all {
		if pid == os.Getpid() {
			continue
		}
		s, err := readStat(pid)
		if err != nil || !belongs(pid, s, marker, process) {
			continue
		}
		// openPidfd rechecks the start time, in case the PID was just reused.
		h, err := openPidfd(identity{Pid: pid, Start: s.start})
		if err == nil {
			found = append(found, h)
		}
	}
	return found, nil
}

// belongs reports whether pid is part of the task. A matching session ID counts only if pid
// started after the task's process, because IDs are reused.
func belongs(pid int, s stat, marker []byte, process identity) bool {
	if s.state == 'Z' {
		return false
	}
	if process.Pid > 0 && s.session == process.Pid && s.start >= process.Start {
		return true
	}
	environ, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/environ")
	if err != nil {
		return false // exited, or owned by another user
	}
	for variable := range bytes.SplitSeq(environ, []byte{0}) {
		if bytes.Equal(variable, marker) {
			return true
		}
	}
	return false
}
