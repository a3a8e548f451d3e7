package cli

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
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

// dial returns the connection to the node's socket, creating it on first use.
func (a *app) dial() (grpc.ClientConnInterface, error) {
	if a.conn != nil {
		return a.conn, nil
	}
	path, err := findSocket(a.socket, os.Getenv("SWARM_SOCKET"), os.Stat)
	if err != nil {
		return nil, err
	}
	a.path = path
	conn, err := grpc.NewClient("unix:"+path,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)),
		grpc.WithUserAgent("swarmctl/"+version.String()))
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", path, err)
	}
	a.conn = conn
	a.close = func() { _ = conn.Close() } // the process is about to exit
	return a.conn, nil
}

func (a *app) control() (api.ControlClient, error) {
	conn, err := a.dial()
	if err != nil {
		return nil, err
	}
	return api.NewControlClient(retryingConn{conn, a.Err}), nil
}

func (a *app) rollout() (skep.RolloutClient, error) {
	conn, err := a.dial()
	if err != nil {
		return nil, err
	}
	return skep.NewRolloutClient(retryingConn{conn, a.Err}), nil
}

func (a *app) local() (skep.LocalClient, error) {
	conn, err := a.dial()
	if err != nil {
		return nil, err
	}
	return skep.NewLocalClient(conn), nil
}

func (a *app) insight() (skep.InsightClient, error) {
	conn, err := a.dial()
	if err != nil {
		return nil, err
	}
	return skep.NewInsightClient(conn), nil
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
