package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"skep/agent/exec"
)

// explain says what the engine answered when it was asked to do something: the cause why ctx ended, if it
// has, an error that is Temporary when there was no answer, else the engine's own words.
func explain(ctx context.Context, doing string, err error) error {
	switch {
	case err == nil:
		return nil
	case context.Cause(ctx) != nil:
		return context.Cause(ctx)
	case !answered(err):
		return exec.Temporary(fmt.Errorf("%s: this node's Docker Engine is unreachable (%w); the task will continue once it is started", doing, err))
	}
	return fmt.Errorf("%s: %s", doing, strings.TrimPrefix(err.Error(), "Error response from daemon: "))
}

// answered reports whether err is the engine's, and not one of the way to it.
func answered(err error) bool {
	var way net.Error
	return !client.IsErrConnectionFailed(err) && !errdefs.IsUnavailable(err) &&
		!errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.As(err, &way)
}
