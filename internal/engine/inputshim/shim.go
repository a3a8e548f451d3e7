package inputshim

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// The shim's own exit statuses, which are Docker's, and the base of those for signals.
const statusFailed, statusCannotExecute, statusNotFound, statusSignaled = 125, 126, 127, 128

// IsShim reports whether this process was started as the shim.
func IsShim() bool {
	return len(os.Args) > 0 && (os.Args[0] == Dir+"/"+startFile || os.Args[0] == Dir+"/"+dynamicFile)
}

// Main runs the shim and returns the command's exit status.
func Main() int {
	status, err := run()
	if err != nil {
		fmt.Fprintln(os.Stderr, "skep:", err)
	}
	return status
}

func run() (int, error) {
	var argv []string
	command, err := os.ReadFile(Dir + "/" + commandFile)
	if err == nil {
		err = json.Unmarshal(command, &argv)
	}
	if err != nil {
		return statusFailed, fmt.Errorf("read the task's command: %w", err)
	}
	theirs, ours, err := os.Pipe()
	if err != nil {
		return statusFailed, err
	}
	defer ours.Close() // also keeps the garbage collector from closing it earlier
	input, err := keepOpen(ours)
	if err != nil {
		return statusFailed, fmt.Errorf("prepare the task's input: %w", err)
	}
	// SIGCHLD has its own channel so that other signals cannot crowd it out.
	children, signals := make(chan os.Signal, 1), make(chan os.Signal, 64)
	signal.Notify(children, syscall.SIGCHLD)
	signal.Notify(signals)
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = theirs, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	switch err := cmd.Start(); {
	case errors.Is(err, exec.ErrNotFound), errors.Is(err, fs.ErrNotExist):
		return statusNotFound, err
	case err != nil:
		return statusCannotExecute, err
	}
	_ = theirs.Close()
	// The command's children must not see the end of an incomplete input either.
	defer func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }()
	fed := make(chan error, 1)
	go func() { fed <- Feed(input, os.Stdin) }() // nothing interrupts it but the exit of this process
	for {
		select {
		case err := <-fed:
			if err != nil {
				return statusFailed, err
			}
		case s := <-signals:
			if s != syscall.SIGCHLD && s != syscall.SIGPIPE && s != syscall.SIGURG { // these concern the shim
				_ = cmd.Process.Signal(s)
			}
		case <-children:
			if status, exited := reap(cmd.Process.Pid); exited {
				return status, nil
			}
		}
	}
}

// reap reaps the exited children, which for process 1 include all orphans, until it finds pid.
func reap(pid int) (status int, exited bool) {
	for {
		var result syscall.WaitStatus
		switch child, err := syscall.Wait4(-1, &result, syscall.WNOHANG, nil); {
		case errors.Is(err, syscall.EINTR):
		case child <= 0:
			return 0, false
		case child == pid && result.Signaled():
			return statusSignaled + int(result.Signal()), true
		case child == pid:
			return result.ExitStatus(), true
		}
	}
}
