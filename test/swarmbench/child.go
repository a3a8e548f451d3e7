package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"time"
)

// child is a child process.
type child struct {
	pid  int
	stop func()
}

// startSelf runs this program as a server and waits for its socket.
func startSelf(ctx context.Context, socket string, args ...string) (child, error) {
	self, err := os.Executable()
	if err != nil {
		return child{}, err
	}
	return start(ctx, socket, self, args...)
}

// startWithOutput runs this program with its standard output connected to out.
func startWithOutput(ctx context.Context, out *os.File, args ...string) (child, error) {
	self, err := os.Executable()
	if err != nil {
		return child{}, err
	}
	cmd := exec.CommandContext(ctx, self, args...)
	cmd.Stdout = out
	return launch(cmd)
}

// start runs a program and waits for its socket.
func start(ctx context.Context, socket, program string, args ...string) (child, error) {
	c, err := launch(exec.CommandContext(ctx, program, args...))
	if err != nil {
		return child{}, err
	}
	if err := awaitSocket(ctx, socket, 10*time.Second); err != nil {
		c.stop()
		return child{}, err
	}
	return c, nil
}

// launch starts a program.
func launch(cmd *exec.Cmd) (child, error) {
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return child{}, err
	}
	return child{pid: cmd.Process.Pid, stop: func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // only reports the signal
	}}, nil
}

// awaitSocket waits until the socket accepts connections.
func awaitSocket(ctx context.Context, path string, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		conn, err := (&net.Dialer{}).DialContext(ctx, "unix", path)
		if err == nil {
			return conn.Close()
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("timed out after %s waiting for socket %s: %w", limit, path, err)
		case <-time.After(time.Millisecond):
		}
	}
}
