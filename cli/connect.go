package cli

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"sync"
	"syscall"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sys/version"
)

const (
	localSocket  = ".skep/swarmd.sock"
	systemSocket = "/var/run/swarmd.sock"
	// A list of 100,000 tasks exceeds gRPC's default limit of 4 MiB.
	maxMessage = 1 << 30
)

// connection is the link to a node's control socket. It is opened on first use.
type connection struct {
	socket  string    // the value of --socket
	notices io.Writer // is told when a request is retried

	// These are set by dial.
	path  string
	grpc  grpc.ClientConnInterface
	close func() error
	// servesDocker asks the socket, once, whether it serves the Docker API.
	servesDocker func() bool
}

// dial returns the connection to the node's socket, creating it on first use.
func (c *connection) dial() (grpc.ClientConnInterface, error) {
	if c.grpc != nil {
		return c.grpc, nil
	}
	path, err := findSocket(c.socket, os.Getenv("SWARM_SOCKET"), os.Stat)
	if err != nil {
		return nil, err
	}
	c.path = path
	conn, err := grpc.NewClient("unix:"+path,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)),
		grpc.WithUserAgent("swarmctl/"+version.String()))
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", path, err)
	}
	c.grpc = conn
	c.close = conn.Close
	c.servesDocker = sync.OnceValue(func() bool { return servesDockerAPI(path) })
	return c.grpc, nil
}

// release closes the connection if dial has opened it.
func (c *connection) release() {
	if c.close != nil {
		_ = c.close() // the process is about to exit
	}
}

func (c *connection) control() (api.ControlClient, error) {
	conn, err := c.dial()
	if err != nil {
		return nil, err
	}
	return api.NewControlClient(retryingConn{conn, c.notices}), nil
}

func (c *connection) rollout() (skep.RolloutClient, error) {
	conn, err := c.dial()
	if err != nil {
		return nil, err
	}
	return skep.NewRolloutClient(retryingConn{conn, c.notices}), nil
}

func (c *connection) local() (skep.LocalClient, error) {
	conn, err := c.dial()
	if err != nil {
		return nil, err
	}
	return skep.NewLocalClient(conn), nil
}

func (c *connection) insight() (skep.InsightClient, error) {
	conn, err := c.dial()
	if err != nil {
		return nil, err
	}
	return skep.NewInsightClient(conn), nil
}

func (c *connection) maintenance() (skep.MaintenanceClient, error) {
	conn, err := c.dial()
	if err != nil {
		return nil, err
	}
	return skep.NewMaintenanceClient(retryingConn{conn, c.notices}), nil
}

// findSocket returns the path of the control socket. A socket under the working directory is used
// only if the caller owns it, because another user could have planted one in a shared directory.
func findSocket(flag, env string, stat func(string) (fs.FileInfo, error)) (string, error) {
	if flag != "" {
		return flag, nil
	}
	if env != "" {
		return env, nil
	}
	tried := []string{}
	for _, candidate := range []struct {
		path    string
		mustOwn bool
	}{{localSocket, true}, {systemSocket, false}} {
		info, err := stat(candidate.path)
		switch {
		case err != nil:
			tried = append(tried, candidate.path+" (not found)")
		case info.Mode()&fs.ModeSocket == 0:
			tried = append(tried, candidate.path+" (not a socket)")
		case candidate.mustOwn && !ownedByCaller(info):
			tried = append(tried, candidate.path+" (owned by another user)")
		default:
			return candidate.path, nil
		}
	}
	return "", exitf(ExitUnavailable, "no node found: tried %s\nStart swarmd, or specify its socket with --socket or SWARM_SOCKET.",
		strings.Join(tried, ", "))
}

func ownedByCaller(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Getuid()
}
