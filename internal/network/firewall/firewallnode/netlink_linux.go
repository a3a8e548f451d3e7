package firewallnode

import (
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/internal/network/encryption/encryptionnode"
)

// eachRoute calls visit for the IPv4 routes of all tables but the tunnels', until it returns false.
func eachRoute(visit func(destination netip.Prefix, link int) bool) error {
	anyTable := &netlink.Route{Table: unix.RT_TABLE_UNSPEC}
	err := netlink.RouteListFilteredIter(netlink.FAMILY_V4, anyTable, netlink.RT_FILTER_TABLE, func(r netlink.Route) bool {
		destination, err := netip.ParsePrefix(r.Dst.String())
		if err != nil || r.Type != unix.RTN_UNICAST || encryptionnode.IsOwnTable(r.Table) {
			return true
		}
		return visit(destination, r.LinkIndex)
	})
	if errors.Is(err, netlink.ErrDumpInterrupted) { // the next report has what this one missed
		return nil
	}
	return err
}
