package sockettable

import (
	"encoding/binary"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// diagRequest is struct inet_diag_req_v2 of sock_diag(7).
type diagRequest struct {
	Family, Protocol uint8
	_                [2]byte
	// States has a bit for each wanted state.
	States uint32
	_      [48]byte
}

// diagReply is the start of struct inet_diag_msg, in network byte order.
type diagReply struct {
	Family  uint8
	_       [3]byte
	Port    uint16
	_       uint16
	Address [16]byte
}

// QueryTCPListeners is [Listeners] for the tables tcp and tcp6 of the calling thread's network namespace.
// It fails if the kernel lacks the module tcp_diag.
func QueryTCPListeners(visit func(netip.AddrPort) error) error {
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		replies, err := queryFamily(family)
		if err != nil {
			return err
		}
		for _, reply := range replies {
			address, err := parseReply(reply)
			if err != nil {
				return err
			}
			if err := visit(address); err != nil {
				return err
			}
		}
	}
	return nil
}

func queryFamily(family uint8) (replies [][]byte, _ error) {
	data, err := binary.Append(nil, binary.NativeEndian, diagRequest{Family: family, Protocol: unix.IPPROTO_TCP, States: 1 << unix.BPF_TCP_LISTEN})
	if err != nil {
		return nil, err
	}
	request := nl.NewNetlinkRequest(unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
	request.AddRawData(data)
	return request.Execute(unix.NETLINK_SOCK_DIAG, unix.SOCK_DIAG_BY_FAMILY)
}

func parseReply(data []byte) (netip.AddrPort, error) {
	var reply diagReply
	if _, err := binary.Decode(data, binary.BigEndian, &reply); err != nil {
		return netip.AddrPort{}, err
	}
	address := netip.AddrFrom16(reply.Address).Unmap()
	if reply.Family == unix.AF_INET {
		address = netip.AddrFrom4([4]byte(reply.Address[:4]))
	}
	return netip.AddrPortFrom(address, reply.Port), nil
}
