package engineclient

import (
	"context"
	"errors"
	"net"
	"os"

	"github.com/moby/moby/client"
)

// stoppedSuffix names a hard link to the engine's socket, which packaging/docker.service.d/skep.conf keeps while systemd
// has stopped Docker. A dockerd that is started by hand creates another socket, to which the link does not apply.
const stoppedSuffix = ".skep-stopped"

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
func AtSocket(socket string) (*Client, error) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return Dial(ctx, socket) }
	return newClient(client.WithHost("unix://"+socket), client.WithDialContext(dial))
}
