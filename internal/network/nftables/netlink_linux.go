package nftables

import (
	"encoding/binary"
	"errors"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// HasRules reports whether the table exists and is not flushed. It starts no process, so it can be called often.
func (t Table) HasRules() bool {
	found, _ := hasRules(unix.NFPROTO_INET, string(t)) // a failure leads to a needless reload at worst
	return found
}

// HasIPv4Rules is like [Table.HasRules] for another program's table of the family ip.
func HasIPv4Rules(table string) (bool, error) { return hasRules(unix.NFPROTO_IPV4, table) }

func hasRules(family uint8, table string) (bool, error) {
	request := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_GETRULE, unix.NLM_F_DUMP)
	request.AddData(&nl.Nfgenmsg{NfgenFamily: family, Version: unix.NFNETLINK_V0})
	request.AddData(nl.NewRtAttr(unix.NFTA_RULE_TABLE, nl.ZeroTerminated(table)))
	rules, err := request.Execute(unix.NETLINK_NETFILTER, 0)
	return len(rules) > 0, err
}

// Generation returns a number that changes with every change to any table, also by iptables-nft. It starts no process.
func Generation() (uint32, error) {
	request := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_GETGEN, 0)
	request.AddData(&nl.Nfgenmsg{Version: unix.NFNETLINK_V0})
	replies, err := request.Execute(unix.NETLINK_NETFILTER, 0)
	if err != nil {
		return 0, err
	}
	for _, reply := range replies {
		attributes, _ := nl.ParseRouteAttr(reply[min(len(reply), nl.SizeofNfgenmsg):]) // an invalid reply has none
		for _, a := range attributes {
			if a.Attr.Type == unix.NFTA_GEN_ID && len(a.Value) == 4 {
				return binary.BigEndian.Uint32(a.Value), nil
			}
		}
	}
	return 0, errors.New("the kernel has not reported the generation of its rules")
}

// Delete succeeds if there is no table. It asks the kernel itself, so that a table does not outlast the removal of the
// nft program.
func (t Table) Delete() error {
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(socket) }()
	name := nl.NewRtAttr(unix.NFTA_TABLE_NAME, nl.ZeroTerminated(string(t))).Serialize()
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
