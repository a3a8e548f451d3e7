package process

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync/atomic"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"skep/api"
)

// The range of dynamic host ports. It is below both the ingress range, which starts at 30000, and
// the kernel's ephemeral range.
const firstPort, lastPort = 20000, 29999

// withHostPorts returns a copy of ports with the given published port numbers.
func withHostPorts(ports []*api.PortConfig, numbers []uint32) []*api.PortConfig {
	out := make([]*api.PortConfig, len(ports))
	for i, port := range ports {
		out[i] = proto.CloneOf(port)
		if i < len(numbers) {
			out[i].PublishedPort = numbers[i]
		}
	}
	return out
}

// portAllocator assigns dynamic host ports. To keep two tasks, even of different agents, from
// getting the same port before either listens, each port is reserved by an abstract Unix socket
// that the task's shim holds. Like ports, these are scoped to the network namespace.
type portAllocator struct{ next atomic.Uint32 }

// reservation is a port number and the socket that reserves it.
type reservation struct {
	number uint32
	held   *os.File // nil for a port number fixed by the spec
}

// take returns the fixed number of each port, or reserves a free one.
func (p *portAllocator) take(wanted []*api.PortConfig) ([]reservation, error) {
	var taken []reservation
	for _, port := range wanted {
		r := reservation{number: port.GetPublishedPort()}
		if r.number == 0 {
			var err error
			if r, err = p.takeFree(port.GetProtocol()); err != nil {
				releasePorts(taken)
				return nil, err
			}
		}
		taken = append(taken, r)
	}
	return taken, nil
}

// reserveAgain reserves the ports of an earlier start attempt. Errors are ignored, because the
// shim of that attempt may still hold them.
func reserveAgain(numbers []uint32) []reservation {
	taken := make([]reservation, len(numbers))
	for i, number := range numbers {
		held, err := reserve(number)
		taken[i] = reservation{number: number}
		if err == nil {
			taken[i].held = held
		}
	}
	return taken
}

// releasePorts closes this process's copies of the reservation sockets.
func releasePorts(taken []reservation) {
	for _, r := range taken {
		if r.held != nil {
			_ = r.held.Close()
		}
	}
}

// takeFree searches round-robin, so that a released port is not reused immediately.
func (p *portAllocator) takeFree(protocol api.PortConfig_Protocol) (reservation, error) {
	const count = lastPort - firstPort + 1
	for range count {
		number := firstPort + p.next.Add(1)%count
		held, err := reserve(number)
		if errors.Is(err, unix.EADDRINUSE) {
			continue
		}
		if err != nil {
			return reservation{}, err
		}
		if portFree(number, protocol) {
			return reservation{number: number, held: held}, nil
		}
		_ = held.Close()
	}
	return reservation{}, fmt.Errorf("no free port from %d to %d on this node; free one, or publish a fixed port", firstPort, lastPort)
}

// reserve binds the reservation socket of a port.
func reserve(number uint32) (*os.File, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("reserve port %d: %w", number, err)
	}
	held := os.NewFile(uintptr(fd), "port")
	if err := unix.Bind(fd, &unix.SockaddrUnix{Name: fmt.Sprintf("@skep-port-%d", number)}); err != nil {
		return nil, errors.Join(fmt.Errorf("reserve port %d: %w", number, err), held.Close())
	}
	return held, nil
}

// portFree reports whether the port is unused on all addresses.
func portFree(number uint32, protocol api.PortConfig_Protocol) bool {
	address := ":" + strconv.FormatUint(uint64(number), 10)
	if protocol == api.PortConfig_UDP {
		conn, err := net.ListenPacket("udp", address)
		if err != nil {
			return false
		}
		return conn.Close() == nil
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return false
	}
	return listener.Close() == nil
}
