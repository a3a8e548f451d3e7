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
	// CallTimeout is how long a plugin may take for one call.
	CallTimeout = 15 * time.Second

	maxAnswer = 256 << 10 // what it says goes into objects of the cluster
	maxError  = 1 << 10
	suffix    = ".sock"
)

// Dir is the directory of the plugins' sockets. The empty one has none.
type Dir string

// Names lists the plugins that have a socket, or a link to one, in order.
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
		if is, err := os.Stat(filepath.Join(string(d), e.Name())); err == nil && is.Mode()&fs.ModeSocket != 0 {
			names = append(names, name)
		}
	}
	return names, err
}

// Socket returns where the plugin of that name listens. The error has kind Invalid if the name is none, and
// Precondition if nothing is there.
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

// connect returns a connection to a plugin that speaks gRPC. Each call over it is bounded.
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
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxAnswer)),
		grpc.WithUnaryInterceptor(bounded(name)),
	)
}

// bounded ends calls of a plugin after CallTimeout, and has their errors name it.
func bounded(name string) grpc.UnaryClientInterceptor {
	return func(
		ctx context.Context, method string, request, answer any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption,
	) error {
		ctx, cancel := context.WithTimeout(ctx, CallTimeout)
		defer cancel()
		return failure(name, path.Base(method), invoke(ctx, method, request, answer, conn, options...))
	}
}

// failure says in one line which call of which plugin failed, and why. The kind is Precondition if the plugin refused, and
// Unavailable if it may have done it all the same, or do it yet.
func failure(name, call string, err error) error {
	if err == nil {
		return nil
	}
	said := status.Convert(err)
	why := strings.ToValidUTF8(said.Message(), "?")
	if len(why) > maxError {
		why = strings.ToValidUTF8(why[:maxError], "") + "…"
	}
	if said.Code() == codes.DeadlineExceeded {
		why = "timed out after " + CallTimeout.String()
	}
	kind := model.Precondition
	switch said.Code() {
	case codes.DeadlineExceeded, codes.Canceled, codes.Unavailable, codes.Aborted, codes.ResourceExhausted, codes.Unknown:
		kind = model.Unavailable
	}
	return fmt.Errorf("driver %s, %s: %w", name, call, model.Errorf(kind, "%s", why))
}
