package nodelink

import (
	"context"
	"io"
	"net"
	"syscall"
	"time"

	"skep/api/skep"
)

// Task is a running container or process on this node.
type Task interface {
	// Exec starts a command. The caller must close the result.
	Exec(ctx context.Context, command *skep.ExecCommand) (Process, error)
	// Dial connects to a TCP port of the task.
	Dial(ctx context.Context, port uint32) (net.Conn, error)
	Usage(ctx context.Context) (Usage, error)
}

// Process is a command that was started in a task. Wait and Write may run concurrently with the
// other methods.
type Process interface {
	// Write and CloseWrite act on the command's standard input.
	io.Writer
	CloseWrite() error
	Resize(size *skep.TerminalSize)
	// Signal signals the command's process group, unless the command has exited.
	Signal(signal syscall.Signal)
	// Exited is closed when the command has exited. Some of its output may be unread.
	Exited() <-chan struct{}
	// Wait copies all output and returns the exit status.
	Wait(stdout, stderr io.Writer) (int, error)
	// Close releases the command's streams, which interrupts Wait and Write.
	Close()
}

// Usage is a sample of a task's resource usage.
type Usage struct {
	At time.Time
	// CPU is the processor time used since the task started.
	CPU          time.Duration
	Memory, PIDs uint64
}
