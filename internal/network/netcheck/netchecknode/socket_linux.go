package netchecknode

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"skep/internal/network/encryption"
)

// udpChecksumOffset is where the checksum is in a UDP header.
const udpChecksumOffset = 6

// socket is a raw socket.
type socket struct {
	*net.IPConn
	family
}

// openSocket returns a socket that receives the packets of a round, or none if round is 0.
func openSocket(f family, round uint32) (socket, error) {
	network := fmt.Sprintf("ip4:%d", f.protocol)
	if f.ipv6 {
		network = fmt.Sprintf("ip6:%d", f.protocol)
	}
	conn, err := net.ListenIP(network, nil)
	if errors.Is(err, os.ErrPermission) {
		return socket{}, errors.New("its swarmd may not open raw sockets: run it as root, or with CAP_NET_RAW")
	} else if err != nil {
		return socket{}, fmt.Errorf("its swarmd failed to open a raw socket: %w", err)
	}
	s, program := socket{conn, f}, filter(f, round)
	err = s.control(func(fd int) error {
		if f.ipv6 && f.protocol == protocolUDP {
			if err := unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_CHECKSUM, udpChecksumOffset); err != nil {
				return err
			}
		}
		attached := &unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]}
		return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, attached)
	})
	if err != nil {
		_ = conn.Close()
		return socket{}, fmt.Errorf("its swarmd failed to configure a raw socket: %w", err)
	}
	return s, nil
}

// filter returns a BPF program that accepts the start of a round's packets. The filter of an IPv4 socket
// sees the IP header, and that of an IPv6 socket does not.
func filter(f family, round uint32) []unix.SockFilter {
	reject := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}
	if round == 0 {
		return []unix.SockFilter{reject}
	}
	program := []unix.SockFilter{{Code: unix.BPF_LDX | unix.BPF_B | unix.BPF_MSH}} // X = the length of the header
	if f.ipv6 {
		program[0] = unix.SockFilter{Code: unix.BPF_LDX | unix.BPF_IMM}
	}
	for _, at := range markerOffsets(f.protocol) {
		program = append(program,
			unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_IND, K: uint32(at)},
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: round, Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: readSize})
	}
	return append(program, reject)
}

// allowFragments makes the next packets go out as the engine's do, or else in one piece whatever the
// kernel has learned about the path.
func (s socket) allowFragments(allow bool) error {
	level, option, mode := unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_PROBE
	if s.ipv6 {
		level, option = unix.IPPROTO_IPV6, unix.IPV6_MTU_DISCOVER // its modes have the same numbers
	}
	if allow {
		mode = unix.IP_PMTUDISC_DONT
	}
	return s.control(func(fd int) error { return unix.SetsockoptInt(fd, level, option, mode) })
}

// useTunnel makes the socket's packets take the WireGuard tunnel. The rules that send the engine's traffic there
// look at ports, which the routes do not see in the packets of a raw socket.
func (s socket) useTunnel() error { return s.control(markForTunnel) }

func useTunnel(conn syscall.RawConn) error { return control(conn, markForTunnel) }

func markForTunnel(fd int) error {
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK, encryption.ProbeMark)
}

func (s socket) control(configure func(fd int) error) error {
	raw, err := s.SyscallConn()
	if err != nil {
		return err
	}
	return control(raw, configure)
}

func control(conn syscall.RawConn, configure func(fd int) error) error {
	var failure error
	if err := conn.Control(func(fd uintptr) { failure = configure(int(fd)) }); err != nil {
		return err
	}
	return failure
}
