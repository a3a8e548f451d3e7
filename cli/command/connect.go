package command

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

	"skep/api/skep"
	"skep/internal/access/remote"
	"skep/internal/sys/version"
)

const (
	localSocket = ".skep/swarmd.sock"
	// SystemSocket is the control socket of a swarmd that runs as a system service.
	SystemSocket = "/var/run/swarmd.sock"
	// systemStateDir is swarmd's default --state-dir.
	systemStateDir = "/var/lib/swarmd"
	// A list of 100,000 tasks exceeds gRPC's default limit of 4 MiB.
	maxMessage = 1 << 30
)

// Connection is the link to a swarmd, local or remote. It is opened on first use.
type Connection struct {
	Flags       TargetFlags
	DialContext context.Context // interrupts Dial
	Notices     io.Writer       // gets warnings about the connection, and the messages of ssh
	SSH         *remote.Shared  // nil without ShareSSH
	// AcceptsLeaderless lets Dial choose a manager without a leader if no server has one.
	AcceptsLeaderless bool
	// Unattended keeps ssh from prompting.
	Unattended bool

	// These are set by Dial.
	Path   string // of the socket, or the URL of a remote server
	Remote bool
	GRPC   grpc.ClientConnInterface
	close  func() error
	Target Target
	// HasAlternatives is set if the target has more than one server.
	HasAlternatives bool
	// servesDocker asks the socket, once, whether it serves the Docker API.
	servesDocker func() bool

	// node is the status of the server, if the command has read it.
	node *skep.StatusResponse
}

// Dial returns the connection to the swarm, creating it on first use.
func (c *Connection) Dial() (grpc.ClientConnInterface, error) { return c.dialAmong(math.MaxInt) }

// DialNode is Dial for commands that act on one node, and so must never reach another.
func (c *Connection) DialNode() (grpc.ClientConnInterface, error) { return c.dialAmong(1) }

// dialAmong connects to one of the target's first n servers.
func (c *Connection) dialAmong(n int) (grpc.ClientConnInterface, error) {
	if c.GRPC != nil {
		return c.GRPC, nil
	}
	t, err := c.Flags.Resolve(os.Getenv, LoadContexts)
	if err != nil {
		return nil, err
	}
	c.Target = t
	t.Servers = t.Servers[:min(n, len(t.Servers))]
	if c.HasAlternatives = len(t.Servers) > 1; c.HasAlternatives || !t.Servers[0].IsLocal() {
		err = c.connectFirst(c.DialContext, t)
		return c.GRPC, err
	}
	path := t.Servers[0].String()
	conn, err := newClientConn("unix:" + path)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", path, err)
	}
	c.Path, c.GRPC, c.close = path, conn, conn.Close
	c.servesDocker = sync.OnceValue(func() bool { return servesDockerAPI(path) })
	return c.GRPC, nil
}

func newClientConn(target string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	return grpc.NewClient(target, append(options,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)),
		grpc.WithUserAgent("swarmctl/"+version.String()))...)
}

// IsRemote reports whether the server is on another machine. It does not connect.
func (c *Connection) IsRemote() bool {
	if c.GRPC != nil {
		return c.Remote
	}
	t, _ := c.Flags.Resolve(os.Getenv, LoadContexts)
	return slices.ContainsFunc(t.Servers, func(s remote.Server) bool { return !s.IsLocal() })
}

// Release closes the connection if Dial has opened it.
func (c *Connection) Release() {
	if c.close != nil {
		_ = c.close() // every request has ended
		c.GRPC, c.close, c.node = nil, nil, nil
	}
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
	}{{localSocket, true}, {SystemSocket, false}} {
		info, err := stat(candidate.path)
		switch {
		case err != nil:
			tried = append(tried, candidate.path+" (not found)")
		case info.Mode()&fs.ModeSocket == 0:
			tried = append(tried, candidate.path+" (not a socket)")
		case candidate.mustOwn && !OwnedByCaller(info):
			tried = append(tried, candidate.path+" (owned by another user)")
		default:
			return candidate.path, nil
		}
	}
	_, err := stat(systemStateDir)
	return "", Exitf(ExitUnavailable, "found no swarmd on this machine: tried %s\n%s",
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

// OwnedByCaller reports whether a file belongs to the user who runs swarmctl.
func OwnedByCaller(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Getuid()
}
