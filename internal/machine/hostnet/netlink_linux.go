package hostnet

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// delete asks the kernel itself, so that a table does not outlast the removal of the nft program.
func (nftables) delete() error {
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(socket) }()
	name := nl.NewRtAttr(unix.NFTA_TABLE_NAME, nl.ZeroTerminated(tableName)).Serialize()
	batch := slices.Concat(
		netfilterMessage(unix.NFNL_MSG_BATCH_BEGIN, 0, unix.AF_UNSPEC, nil),
		netfilterMessage(unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_DELTABLE, unix.NLM_F_ACK, unix.NFPROTO_INET, name),
		netfilterMessage(unix.NFNL_MSG_BATCH_END, 0, unix.AF_UNSPEC, nil))
	if err := unix.Sendto(socket, batch, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
	// The kernel has answered by now, with a header and a negated error number.
	reply := make([]byte, unix.NLMSG_HDRLEN+4)
	if _, _, err := unix.Recvfrom(socket, reply, unix.MSG_DONTWAIT); err != nil {
		return err
	}
	if errno := syscall.Errno(-int32(binary.NativeEndian.Uint32(reply[unix.NLMSG_HDRLEN:]))); errno != 0 && errno != unix.ENOENT {
		return errno
	}
	return nil
}

func netfilterMessage(kind, flags int, family byte, attributes []byte) []byte {
	request := nl.NewNetlinkRequest(kind, flags)
	request.AddRawData(append([]byte{family, unix.NFNETLINK_V0, 0, unix.NFNL_SUBSYS_NFTABLES}, attributes...))
	return request.Serialize()
}

// eachRoute calls visit for the IPv4 routes of all tables, until it returns false.
func eachRoute(visit func(destination netip.Prefix, link int) bool) error {
	anyTable := &netlink.Route{Table: unix.RT_TABLE_UNSPEC}
	err := netlink.RouteListFilteredIter(netlink.FAMILY_V4, anyTable, netlink.RT_FILTER_TABLE, func(r netlink.Route) bool {
		destination, err := netip.ParsePrefix(r.Dst.String())
		return err != nil || r.Type != unix.RTN_UNICAST || visit(destination, r.LinkIndex)
	})
	if errors.Is(err, netlink.ErrDumpInterrupted) { // the next report has what this one missed
		return nil
	}
	return err
}
