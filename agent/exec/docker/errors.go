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

// engineError wraps the error of an engine call. It returns the context's cause if ctx is done,
// and a temporary error if the engine is unreachable.
func engineError(ctx context.Context, operation string, err error) error {
	switch {
	case err == nil:
		return nil
	case context.Cause(ctx) != nil:
		return context.Cause(ctx)
	case !isEngineResponse(err):
		return exec.Temporary(fmt.Errorf("%s: this node's Docker Engine is unreachable (%w); the task will continue once it is started", operation, err))
	}
	return fmt.Errorf("%s: %s", operation, strings.TrimPrefix(err.Error(), "Error response from daemon: "))
}

// isEngineResponse reports whether err came from the engine rather than the transport.
func isEngineResponse(err error) bool {
	var netErr net.Error
	return !client.IsErrConnectionFailed(err) && !errdefs.IsUnavailable(err) &&
		!errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.As(err, &netErr)
}
