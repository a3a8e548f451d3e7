package netchecknode

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"

	"skep/internal/sys/sockettable"
)

// closedPorts returns those of the ports, such as "8080/tcp", on which nothing listens. It
// does not connect to them, because the routing mesh would pass that on to a task.
func closedPorts(ports []string) ([]string, error) {
	closed := slices.Clone(ports)
	// The engine's listeners accept both IP versions, which puts them in the IPv6 tables.
	for _, table := range []string{"tcp6", "udp6", "tcp", "udp"} {
		protocol := strings.TrimSuffix(table, "6")
		if !slices.ContainsFunc(closed, func(port string) bool { return strings.HasSuffix(port, "/"+protocol) }) {
			continue
		}
		open := map[string]bool{}
		err := sockettable.Listeners(os.DirFS("/proc/net"), table, func(address netip.AddrPort) error {
			open[fmt.Sprintf("%d/%s", address.Port(), protocol)] = true
			return nil
		})
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // IPv6 may be disabled
			return nil, err
		}
		closed = slices.DeleteFunc(closed, func(port string) bool { return open[port] })
	}
	return closed, nil
}
