package hostsettingsnode

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"

	"github.com/prometheus/procfs"
)

// This file finds the sockets of the machine that occupy a port, and their processes.

// The states of a listening TCP socket and of a UDP socket without a peer, in /proc/net.
const tcpListening, udpUnconnected = 0x0A, 0x07

type socketAddress struct {
	address  netip.Addr
	port     uint32
	protocol string
}

// socket is a bound socket of the machine's own network.
type socket struct {
	socketAddress
	inode uint64
	// owner is the zero value for a socket of the kernel, and if swarmd may not look at the process.
	owner process
}

type process struct {
	pid  int
	name string
	// cgroups holds the paths of its control groups, which contain the ID of its container.
	cgroups []string
}

// boundSockets returns the sockets that receive on one of some ports.
func boundSockets(proc procfs.FS, ports map[uint32]bool) ([]socket, error) {
	tcp, tcpErr := proc.NetTCP() //nolint:staticcheck // netlink is faster, but needs a module that a kernel may lack
	udp, udpErr := proc.NetUDP()
	tcp6, tcp6Err := proc.NetTCP6() //nolint:staticcheck // as above
	udp6, udp6Err := proc.NetUDP6()
	for _, err := range []error{tcpErr, udpErr, tcp6Err, udp6Err} {
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // IPv6 may be disabled
			return nil, fmt.Errorf("list the machine's sockets: %w", err)
		}
	}
	var sockets []socket
	add := func(table procfs.NetIPSocket, protocol string, state uint64) {
		for _, line := range table {
			address, _ := netip.AddrFromSlice(line.LocalAddr)
			if port := uint32(line.LocalPort); line.St == state && ports[port] {
				sockets = append(sockets, socket{socketAddress: socketAddress{address.Unmap(), port, protocol}, inode: line.Inode})
			}
		}
	}
	add(procfs.NetIPSocket(append(tcp, tcp6...)), "tcp", tcpListening)
	add(procfs.NetIPSocket(append(udp, udp6...)), "udp", udpUnconnected)
	findOwners(proc, sockets)
	return sockets, nil
}

// findOwners sets the owners that it can find. It skips a process that has exited or that swarmd may not look at.
func findOwners(proc procfs.FS, sockets []socket) {
	if len(sockets) == 0 {
		return
	}
	byLink := map[string]*socket{}
	for i, s := range sockets {
		byLink[fmt.Sprintf("socket:[%d]", s.inode)] = &sockets[i]
	}
	processes, _ := proc.AllProcs()
	for _, p := range processes {
		links, _ := p.FileDescriptorTargets()
		for _, link := range links {
			// The init system also keeps the sockets that it has passed to a service.
			if s := byLink[link]; s != nil && s.owner.pid <= 1 {
				s.owner = describeProcess(p)
			}
		}
	}
}

func describeProcess(p procfs.Proc) process {
	name, nameErr := p.Comm()
	groups, groupErr := p.Cgroups()
	if nameErr != nil || groupErr != nil {
		return process{}
	}
	described := process{pid: p.PID, name: name}
	for _, g := range groups {
		described.cgroups = append(described.cgroups, g.Path)
	}
	return described
}
