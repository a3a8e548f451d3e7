package cli

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/remote"
	"skep/internal/sys/version"
)

const (
	localSocket  = ".skep/swarmd.sock"
	systemSocket = "/var/run/swarmd.sock"
	// systemStateDir is swarmd's default --state-dir.
	systemStateDir = "/var/lib/swarmd"
	// A list of 100,000 tasks exceeds gRPC's default limit of 4 MiB.
	maxMessage = 1 << 30
)

// connection is the link to a swarmd, local or remote. It is opened on first use.
type connection struct {
	flags   targetFlags
	command context.Context // interrupts dial
	notices io.Writer       // gets warnings about the connection, and the messages of ssh
	ssh     *remote.Shared  // nil without shareSSH
	// acceptsLeaderless lets dial choose a manager without a leader if no server has one.
	acceptsLeaderless bool
	// unattended keeps ssh from prompting.
	unattended bool

	// These are set by dial.
	path   string // of the socket, or the URL of a remote server
	remote bool
	grpc   grpc.ClientConnInterface
	close  func() error
	target target
	// hasAlternatives is set if the target has more than one server.
	hasAlternatives bool
	// servesDocker asks the socket, once, whether it serves the Docker API.
	servesDocker func() bool

	// node is the status of the server, if the command has read it.
	node *skep.StatusResponse
}

// dial returns the connection to the swarm, creating it on first use.
func (c *connection) dial() (grpc.ClientConnInterface, error) { return c.dialAmong(math.MaxInt) }

// dialNode is dial for commands that act on one node, and so must never reach another.
func (c *connection) dialNode() (grpc.ClientConnInterface, error) { return c.dialAmong(1) }

// dialAmong connects to one of the target's first n servers.
func (c *connection) dialAmong(n int) (grpc.ClientConnInterface, error) {
	if c.grpc != nil {
		return c.grpc, nil
	}
	t, err := c.flags.resolve(os.Getenv, loadContexts)
	if err != nil {
		return nil, err
	}
	c.target = t
	t.servers = t.servers[:min(n, len(t.servers))]
	if c.hasAlternatives = len(t.servers) > 1; c.hasAlternatives || !t.servers[0].IsLocal() {
		err = c.connectFirst(c.command, t)
		return c.grpc, err
	}
	path := t.servers[0].String()
	conn, err := newClientConn("unix:" + path)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", path, err)
	}
	c.path, c.grpc, c.close = path, conn, conn.Close
	c.servesDocker = sync.OnceValue(func() bool { return servesDockerAPI(path) })
	return c.grpc, nil
}

func newClientConn(target string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	return grpc.NewClient(target, append(options,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)),
		grpc.WithUserAgent("swarmctl/"+version.String()))...)
}

// isRemote reports whether the server is on another machine. It does not connect.
func (c *connection) isRemote() bool {
	if c.grpc != nil {
		return c.remote
	}
	t, _ := c.flags.resolve(os.Getenv, loadContexts)
	return slices.ContainsFunc(t.servers, func(s remote.Server) bool { return !s.IsLocal() })
}

// release closes the connection if dial has opened it.
func (c *connection) release() {
	if c.close != nil {
		_ = c.close() // every request has ended
		c.grpc, c.close, c.node = nil, nil, nil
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
	conn, err := c.dialNode()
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
	_, err := stat(systemStateDir)
	return "", exitf(ExitUnavailable, "found no swarmd on this machine: tried %s\n%s",
		strings.Join(tried, ", "), adviceWithoutSwarmd(err == nil, diskIsFull(systemStateDir)))
}

// adviceWithoutSwarmd says what to do about a missing socket, given whether systemStateDir exists and
// whether its disk is full.
func adviceWithoutSwarmd(hasState, full bool) string {
	const others = "name its socket with --socket or SWARM_SOCKET, or reach a manager with -H ssh://USER@HOST."
	switch {
	case hasState && full:
		return "The disk of " + systemStateDir + " is full: free some space, then check 'systemctl status swarmd'."
	case hasState:
		return "swarmd has run here, and is stopped or keeps exiting: 'systemctl status swarmd' shows which, and why.\n" +
			"If it runs, " + others
	}
	return "To set up a server, run 'swarmctl cluster init USER@HOST'. For a swarm that exists, run\n" +
		"'swarmctl context create NAME -H USER@HOST' and 'swarmctl context use NAME', or name a socket with --socket or SWARM_SOCKET."
}

func diskIsFull(dir string) bool {
	const minFreeBytes = 1 << 20
	var stat syscall.Statfs_t
	return syscall.Statfs(dir, &stat) == nil && stat.Blocks > 0 && stat.Bavail*uint64(stat.Bsize) < minFreeBytes
}

func ownedByCaller(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Getuid()
}
