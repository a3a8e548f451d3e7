package cli

import (
	"context"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"

	"skep/model"
)

// retryBudget limits the total time spent on one request. An election takes about two seconds.
// Managers wait almost this long for a leader themselves, so a request that failed slowly is not
// retried.
const retryBudget = 5 * time.Second

// retryingConn retries requests whose error carries retry advice. Managers give that advice only
// if the request had no effect, so a write with an unknown outcome is never repeated. Requests
// with a deadline are not retried: they come from polling loops.
type retryingConn struct {
	grpc.ClientConnInterface
	err io.Writer // receives a notice before the first retry
}

func (c retryingConn) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	_, hasDeadline := ctx.Deadline()
	start, notified := time.Now(), false
	for {
		attemptStart := time.Now()
		err := c.ClientConnInterface.Invoke(ctx, method, request, response, options...)
		delay, advised := model.RetryAfter(err)
		delay = max(delay, pollInterval)
		attemptTime := time.Since(attemptStart) // expected duration of the next attempt
		if !advised || hasDeadline || time.Since(start)+delay+attemptTime > retryBudget {
			return err
		}
		if !notified {
			fmt.Fprintln(c.err, "The swarm cannot handle the request yet; retrying for", retryBudget)
			notified = true
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return err
		}
	}
}
