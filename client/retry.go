package client

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/model"
)

// shortRetry is the minimum delay before a retry.
const shortRetry = 50 * time.Millisecond

// Retry returns a dial option that makes unary calls wait for a connection and retries them
// when that is safe: if the error is Unavailable with RetryInfo, which means that the
// request had no effect, or if a read lost its connection. Writes with an unknown outcome
// and streams are never retried.
//
// Calls should have a deadline, or they may retry forever.
func Retry() grpc.DialOption {
	return grpc.WithChainUnaryInterceptor(func(ctx context.Context, name string, req, resp any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
		options = append([]grpc.CallOption{grpc.WaitForReady(true)}, options...)
		for {
			err := invoke(ctx, name, req, resp, conn, options...)
			delay, ok := retryAfter(name, err)
			if !ok {
				return err
			}
			timer := time.NewTimer(delay)
			select {
			case <-timer.C:
			case <-ctx.Done():
				timer.Stop()
				return err
			}
		}
	})
}

// retryAfter reports when and whether a failed call may be retried.
func retryAfter(name string, err error) (time.Duration, bool) {
	if delay, ok := model.RetryAfter(err); ok {
		return max(delay, shortRetry), true
	}
	return shortRetry, status.Code(err) == codes.Unavailable && reads(name)
}

// reads reports whether a method is read-only, going by the API's naming convention.
func reads(name string) bool {
	method := name[strings.LastIndexByte(name, '/')+1:]
	return strings.HasPrefix(method, "Get") || strings.HasPrefix(method, "List")
}
