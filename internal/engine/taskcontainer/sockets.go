package taskcontainer

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"

	"skep/internal/sys/sockettable"
)

const (
	maxSockets = 2000
	// dockerResolver is where an engine serves DNS in each container.
	dockerResolver = "127.0.0.11"
)

// ListeningIn returns the addresses of the listening TCP sockets in a process's network namespace. net is the
// content of /proc/PID/net.
func ListeningIn(net fs.FS) ([]string, error) {
	v4, err := listeners(net, "tcp")
	if err != nil {
		return nil, err
	}
	v6, err := listeners(net, "tcp6")
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // IPv6 may be disabled
		return nil, err
	}
	return append(v4, v6...), nil
}

func listeners(net fs.FS, table string) ([]string, error) {
	var found []string
	err := sockettable.Listeners(net, table, func(address netip.AddrPort) error {
		if address.Addr().String() != dockerResolver {
			found = append(found, address.String())
		}
		if len(found) > maxSockets {
			return fmt.Errorf("there are more than %d listening sockets", maxSockets)
		}
		return nil
	})
	return found, err
}
