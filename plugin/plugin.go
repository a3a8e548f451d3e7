package plugin

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"skep/model"
)

const (
	// CallTimeout limits each call to a CSI driver.
	CallTimeout = 15 * time.Second

	maxResponse = 256 << 10 // responses are stored in cluster objects
	maxError    = 1 << 10
	suffix      = ".sock"
)

// Dir is a directory of plugin sockets. The empty Dir has no plugins.
type Dir string

// Names returns the sorted names of the plugins that have a socket or a symlink to one.
func (d Dir) Names() ([]string, error) {
	if d == "" {
		return nil, nil
	}
	entries, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var names []string
	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), suffix)
		if !ok || name == "" {
			continue
		}
		if result, err := os.Stat(filepath.Join(string(d), e.Name())); err == nil && result.Mode()&fs.ModeSocket != 0 {
			names = append(names, name)
		}
	}
	return names, err
}

// Socket returns the socket path of a plugin. The error has kind Invalid for a malformed name and
// Precondition if the plugin is not found.
func (d Dir) Socket(name string) (string, error) {
	if d == "" {
		return "", model.Errorf(model.Precondition, "plugin %.80q not found: plugins are disabled on this node; start swarmd with --plugin-dir", name)
	}
	if name == "" || name != filepath.Base(name) || strings.HasPrefix(name, ".") {
		return "", model.Errorf(model.Invalid, "invalid plugin name %.80q: expected the NAME of a socket NAME%s in %s",
			name, suffix, d)
	}
	socket := filepath.Join(string(d), name+suffix)
	if _, err := os.Stat(socket); err != nil {
		return "", model.Errorf(model.Precondition, "plugin %s not found: no socket at %s; start it on this node and on all managers", name, socket)
	}
	return socket, nil
}

// connect returns a gRPC connection to a plugin, with time and size limits on each call.
func (d Dir) connect(name string) (*grpc.ClientConn, error) {
	socket, err := d.Socket(name)
	if err != nil {
		return nil, err
	}
	return grpc.NewClient("passthrough:///plugin",
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithAuthority("localhost"),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", socket)
		}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponse)),
		grpc.WithUnaryInterceptor(callInterceptor(name)),
	)
}

// callInterceptor applies CallTimeout and converts errors with callError.
func callInterceptor(name string) grpc.UnaryClientInterceptor {
	return func(
		ctx context.Context, method string, request, response any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption,
	) error {
		ctx, cancel := context.WithTimeout(ctx, CallTimeout)
		defer cancel()
		return callError(name, path.Base(method), invoke(ctx, method, request, response, conn, options...))
	}
}

// callError adds the driver and method to err. The kind is Precondition if the driver rejected the
// call, and Unavailable if the outcome is unknown.
func callError(name, call string, err error) error {
	if err == nil {
		return nil
	}
	st := status.Convert(err)
	message := strings.ToValidUTF8(st.Message(), "?")
	if len(message) > maxError {
		message = strings.ToValidUTF8(message[:maxError], "") + "…"
	}
	if st.Code() == codes.DeadlineExceeded {
		message = "timed out after " + CallTimeout.String()
	}
	kind := model.Precondition
	switch st.Code() {
	case codes.DeadlineExceeded, codes.Canceled, codes.Unavailable, codes.Aborted, codes.ResourceExhausted, codes.Unknown:
		kind = model.Unavailable
	}
	return fmt.Errorf("driver %s, %s: %w", name, call, model.Errorf(kind, "%s", message))
}
