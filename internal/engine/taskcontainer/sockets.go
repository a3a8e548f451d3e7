package taskcontainer

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"

	"github.com/vishvananda/netns"

	"skep/internal/sys/sockettable"
)

const (
	maxSockets = 2000
	// dockerResolver is where an engine serves DNS in each container.
	dockerResolver = "127.0.0.11"
)

// ListeningOf returns the addresses of the listening TCP sockets in a process's network namespace.
func ListeningOf(pid int) ([]string, error) {
	if found, err := queryListeners(pid); err == nil {
		return found, nil
	}
	return listeningIn(os.DirFS(fmt.Sprintf("/proc/%d/net", pid)))
}

// queryListeners is much faster than listeningIn, but needs root, and a module that a kernel may lack.
func queryListeners(pid int) ([]string, error) {
	namespace, err := netns.GetFromPid(pid)
	if err != nil {
		return nil, err
	}
	defer func() { _ = namespace.Close() }()
	var found listeners
	err = InNetwork(namespace, func() error { return sockettable.QueryTCPListeners(found.add) })
	return found, err
}

// listeningIn reads the listeners from net, which is the content of /proc/PID/net.
func listeningIn(net fs.FS) ([]string, error) {
	var found listeners
	if err := sockettable.Listeners(net, "tcp", found.add); err != nil {
		return nil, err
	}
	err := sockettable.Listeners(net, "tcp6", found.add)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // IPv6 may be disabled
		return nil, err
	}
	return found, nil
}

// listeners collects the addresses on which a container's own programs listen.
type listeners []string

func (l *listeners) add(address netip.AddrPort) error {
	if address.Addr().String() != dockerResolver {
		*l = append(*l, address.String())
	}
	if len(*l) > maxSockets {
		return fmt.Errorf("there are more than %d listening sockets", maxSockets)
	}
	return nil
}
