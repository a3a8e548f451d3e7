package command

import (
	"context"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/model"
)

// retryBudget limits the total time spent on one request. An election takes about two seconds.
// Managers wait almost this long for a leader themselves, so a request that failed slowly is not
// retried.
const retryBudget = 5 * time.Second

// RetryingConn retries requests whose error carries retry advice. Managers give that advice only
// if the request had no effect, so a write with an unknown outcome is never repeated. Requests
// with a deadline are not retried: they come from polling loops.
type RetryingConn struct {
	grpc.ClientConnInterface
	Notices io.Writer // receives a notice before the first retry
}

// Invoke makes a unary call, and repeats it for up to retryBudget while the manager advises that.
func (c RetryingConn) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	_, hasDeadline := ctx.Deadline()
	start, notified := time.Now(), false
	for {
		attemptStart := time.Now()
		err := c.ClientConnInterface.Invoke(ctx, method, request, response, options...)
		delay, advised := model.RetryAfter(err)
		delay = max(delay, PollInterval)
		attemptTime := time.Since(attemptStart) // expected duration of the next attempt
		if !advised || hasDeadline || time.Since(start)+delay+attemptTime > retryBudget {
			return err
		}
		if !notified {
			fmt.Fprintln(c.Notices, "The swarm cannot handle the request yet; retrying for", retryBudget)
			notified = true
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return err
		}
	}
}

// RetryOnConflict calls write, and after a version conflict reads the object and tries again:
// status updates by the managers also change the version. If read fails, the conflict is returned.
func RetryOnConflict[T interface{ GetMeta() *api.Meta }](object T, write func(T) error, read func() (T, error)) error {
	for {
		err := write(object)
		if status.Code(err) != codes.Aborted {
			return err
		}
		now, readErr := read()
		if readErr != nil || now.GetMeta().GetVersion().GetIndex() == object.GetMeta().GetVersion().GetIndex() {
			return err
		}
		object = now
	}
}

// OutcomeUnknown reports whether a manager cannot tell if a write has taken effect.
func OutcomeUnknown(err error) bool {
	s, fromServer := status.FromError(err)
	return fromServer && s.Code() == codes.Unknown
}

// MayHaveBeenApplied reports whether a write that has failed may have taken effect nevertheless.
func MayHaveBeenApplied(err error) bool {
	_, noEffect := model.RetryAfter(err)
	return OutcomeUnknown(err) || status.Code(err) == codes.Unavailable && !noEffect
}
