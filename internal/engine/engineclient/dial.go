package engineclient

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"

	"github.com/moby/moby/client"
)

// stoppedSuffix names a hard link to the engine's socket, which packaging/docker.service.d/skep.conf keeps while systemd
// has stopped Docker. A dockerd that is started by hand creates another socket, to which the link does not apply.
const stoppedSuffix = ".skep-stopped"

const unixScheme = "unix://"

var errStopped = errors.New("docker.service is stopped: run 'systemctl start docker'")

// Dial connects to an engine's socket, unless systemd has stopped that engine: docker.socket would start it again.
func Dial(ctx context.Context, socket string) (net.Conn, error) {
	current, _ := os.Stat(socket)
	stopped, _ := os.Stat(socket + stoppedSuffix)
	if os.SameFile(current, stopped) { // false if either is missing
		return nil, errStopped
	}
	return new(net.Dialer).DialContext(ctx, "unix", socket)
}

// AtSocket returns a Client that connects with [Dial].
func AtSocket(socket string) (*Client, error) { return newClient(optionsFor(unixScheme + socket)...) }

// Open returns a Docker client for a few requests to the engine at an address. It connects to a Unix socket with [Dial].
// The caller closes it.
func Open(address string) (*client.Client, error) { return client.New(optionsFor(address)...) }

func optionsFor(address string) []client.Opt {
	socket, isSocket := strings.CutPrefix(address, unixScheme)
	if !isSocket {
		return []client.Opt{client.WithHost(address)}
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return Dial(ctx, socket) }
	return []client.Opt{client.WithHost(address), client.WithDialContext(dial)}
}
