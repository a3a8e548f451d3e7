package command

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/internal/state"
	"skep/internal/sys/escape"
)

// The exit statuses of swarmctl. They are part of its interface.
const (
	ExitOK          = 0   // success
	ExitError       = 1   // invalid usage or any other error
	ExitChanges     = 2   // stack plan found changes, or image outdated an update
	ExitFailed      = 3   // the operation failed or was rolled back
	ExitTimeout     = 4   // timed out; the operation continues
	ExitNotFound    = 5   // the object does not exist
	ExitConflict    = 6   // the object was modified concurrently
	ExitUnavailable = 7   // no manager, leader or quorum is available
	ExitInterrupted = 130 // interrupted; the operation continues
)

// ExitHelp describes the exit statuses in the help.
const ExitHelp = `Exit status:
  0    Success
  1    Invalid usage or any other error
  2    'stack plan' found changes, or 'image outdated' an update
  3    The operation failed or was rolled back
  4    Timed out; the operation continues
  5    The object does not exist
  6    The object was modified concurrently; try again
  7    No manager, leader or quorum is available
  130  Interrupted; the operation continues`

// StatusError is an error with a specific exit status.
type StatusError struct {
	status int
	text   string
}

func (e *StatusError) Error() string { return e.text }

// Exitf returns a [StatusError] with an exit status and a formatted message.
func Exitf(status int, format string, args ...any) error {
	return &StatusError{status: status, text: fmt.Sprintf(format, args...)}
}

// StoppedFollowing sets the exit status without a message, because an interruption is how a user ends a stream.
func StoppedFollowing() error { return Exitf(ExitInterrupted, "") }

// ExitStatus returns the exit status for err.
func ExitStatus(err error) int {
	var exit *StatusError
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &exit):
		return exit.status
	case errors.Is(err, context.Canceled):
		return ExitInterrupted
	case errors.Is(err, context.DeadlineExceeded):
		return ExitTimeout
	}
	switch status.Code(err) {
	case codes.NotFound:
		return ExitNotFound
	case codes.Aborted:
		return ExitConflict
	case codes.Unavailable:
		return ExitUnavailable
	case codes.DeadlineExceeded:
		return ExitTimeout
	case codes.Canceled:
		return ExitInterrupted
	}
	return ExitError
}

// ErrorText formats err for the user, without gRPC's "rpc error: code = ..." prefix.
func (c *Connection) ErrorText(err error) string {
	var grpcErr interface {
		error
		GRPCStatus() *status.Status
	}
	if !errors.As(err, &grpcErr) {
		return escape.Lines(err.Error())
	}
	s := grpcErr.GRPCStatus()
	if c.isDockerSocket(s.Code()) {
		return fmt.Sprintf("%s is a Docker socket, but swarmctl needs swarmd's control socket\n"+
			"Set --socket or SWARM_SOCKET to that socket, by default %s.", escape.Line(c.Path), SystemSocket)
	}
	// Keep the context that wrapping errors added.
	prefix, suffix, _ := strings.Cut(err.Error(), grpcErr.Error())
	if reason, ok := state.DialFailure(s.Message()); ok && s.Code() == codes.Unavailable {
		if c.Remote {
			return escape.Lines(fmt.Sprintf("%scannot connect to %s: %s", prefix, c.Path, reason))
		}
		return fmt.Sprintf("%scannot connect to swarmd at %s: %s\nIs swarmd running? Specify another socket with --socket or SWARM_SOCKET.",
			prefix, c.Path, reason)
	}
	if lacksMethod(s) {
		return escape.Line(prefix+ErrTooOld.Error()) + escape.Lines(suffix)
	}
	return escape.Line(prefix+s.Message()) + escape.Lines(suffix)
}
