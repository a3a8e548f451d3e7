package plugin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path"
	"strings"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"skep/internal/state"
	"skep/model"
)

const (
	// CallTimeout limits each call to a CSI driver.
	CallTimeout = 15 * time.Second

	maxResponse = 256 << 10 // responses are stored in cluster objects
	maxError    = 1 << 10
)

// dial connects to a CSI driver, with time and size limits on each call.
func dial(name, socket string) (*Driver, error) {
	conn, err := grpc.NewClient("passthrough:///plugin",
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithAuthority("localhost"),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", socket)
		}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponse)),
		grpc.WithUnaryInterceptor(callInterceptor(name)),
	)
	if err != nil {
		return nil, err
	}
	return &Driver{name, conn, csi.NewIdentityClient(conn), csi.NewControllerClient(conn), csi.NewNodeClient(conn)}, nil
}

// callInterceptor applies CallTimeout and adds the driver and method to errors.
func callInterceptor(name string) grpc.UnaryClientInterceptor {
	return func(
		ctx context.Context, method string, request, response any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption,
	) error {
		ctx, cancel := context.WithTimeout(ctx, CallTimeout)
		defer cancel()
		if err := invoke(ctx, method, request, response, conn, options...); err != nil {
			return fmt.Errorf("driver %s, %s: %w", name, path.Base(method), classify(status.Convert(err)))
		}
		return nil
	}
}

// classify returns an error of kind Precondition if the call had no effect, and of kind
// Unavailable if its outcome is unknown.
func classify(st *status.Status) error {
	message := strings.ToValidUTF8(st.Message(), "?")
	if len(message) > maxError {
		message = strings.ToValidUTF8(message[:maxError], "") + "…"
	}
	switch st.Code() {
	case codes.DeadlineExceeded:
		message = "timed out after " + CallTimeout.String()
	case codes.FailedPrecondition, codes.NotFound: // usual while a volume moves between nodes
		return model.Errorf(model.Precondition, "%s", message)
	case codes.ResourceExhausted, codes.InvalidArgument, codes.AlreadyExists, codes.OutOfRange,
		codes.Unimplemented, codes.PermissionDenied, codes.Unauthenticated:
		// The gRPC client also uses ResourceExhausted, for an oversized response to a successful call.
		if !state.ResponseTooLarge(message) {
			return refusal{model.Errorf(model.Precondition, "%s", message)}
		}
	}
	return model.Errorf(model.Unavailable, "%s", message)
}

type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// IsRefusal reports whether a driver refused a call for a reason that an operator must fix,
// such as a bad parameter or an exhausted quota. Callers should retry it only rarely.
func IsRefusal(err error) bool { return errors.As(err, new(refusal)) }
