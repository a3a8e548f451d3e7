package ipv6relay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"skep/internal/engine/taskcontainer"
)

// This file connects to a task from a visitor's address.

const (
	// innerAddress is where the relay connects inside a task's namespace. It is not ::1, on which a program may serve
	// something private, and belongs to the block that is reserved for discarding, so that it hides no real host.
	innerAddress = "100::5:6b:65:70"
	// routingTable and rulePriority are those of the relay's routes there. The rules precede those of a VPN.
	routingTable, rulePriority = 0x736b, 1
	// loopbackIndex is the same in every namespace.
	loopbackIndex = 1
)

func inNetworkOf(pid int, f func() error) error {
	namespace, err := netns.GetFromPid(pid)
	if err != nil {
		return err
	}
	defer func() { _ = namespace.Close() }()
	return taskcontainer.InNetwork(namespace, f)
}

// routeVisitors keeps the packets to and from innerAddress on the loopback interface of a task. It is idempotent.
func routeVisitors(pid int) error {
	return inNetworkOf(pid, func() error {
		if err := enableLoopbackIPv6(); err != nil {
			return err
		}
		everything := &net.IPNet{IP: net.IPv6zero, Mask: net.CIDRMask(0, 128)}
		route := &netlink.Route{LinkIndex: loopbackIndex, Dst: everything, Table: routingTable, Type: unix.RTN_LOCAL}
		if err := netlink.RouteReplace(route); err != nil {
			return fmt.Errorf("add a route: %w", err)
		}
		inner := netlink.NewIPNet(net.ParseIP(innerAddress))
		requests, replies := netlink.NewRule(), netlink.NewRule()
		requests.Dst, replies.Src = inner, inner
		for _, rule := range []*netlink.Rule{requests, replies} {
			rule.Family, rule.IifName, rule.Table, rule.Priority = unix.AF_INET6, "lo", routingTable, rulePriority
			if err := netlink.RuleAdd(rule); err != nil && !errors.Is(err, unix.EEXIST) {
				return fmt.Errorf("add a routing rule: %w", err)
			}
		}
		return nil
	})
}

// enableLoopbackIPv6 is needed before Docker 26, which turns IPv6 off in a container. The container does not get the
// address ::1, so that localhost means what it did.
func enableLoopbackIPv6() error {
	const setting = "/proc/sys/net/ipv6/conf/lo/disable_ipv6"
	disabled, err := os.ReadFile(setting)
	if err != nil {
		return err
	}
	if strings.TrimSpace(string(disabled)) == "0" {
		return nil
	}
	if err := os.WriteFile(setting, []byte("0"), 0); err != nil {
		return err
	}
	loopback := &netlink.Device{Index: loopbackIndex}
	return netlink.AddrDel(loopback, &netlink.Addr{IPNet: netlink.NewIPNet(net.IPv6loopback)})
}

// dialAs connects to a task whose namespace routeVisitors has prepared.
func dialAs(ctx context.Context, visitor netip.Addr, to target) (conn net.Conn, err error) {
	source := &unix.SockaddrInet6{Addr: visitor.As16()}
	if visitor.IsLinkLocalUnicast() {
		source.ZoneId = loopbackIndex
	}
	dialer := net.Dialer{Timeout: dialTimeout, Control: control(func(fd int) error {
		if err := makeTransparent(fd); err != nil {
			return err
		}
		return unix.Bind(fd, source)
	})}
	err = inNetworkOf(to.pid, func() error {
		// With a single literal address, the dialer creates the socket on this thread.
		conn, err = dialer.DialContext(ctx, "tcp6", net.JoinHostPort(innerAddress, fmt.Sprint(to.port)))
		return err
	})
	return conn, err
}

// makeTransparent lets a socket use addresses that the machine does not have.
func makeTransparent(fd int) error {
	return unix.SetsockoptInt(fd, unix.SOL_IPV6, unix.IPV6_TRANSPARENT, 1)
}

// control turns a step on a new socket into the hook of a dialer or a listener.
func control(step func(fd int) error) func(_, _ string, socket syscall.RawConn) error {
	return func(_, _ string, socket syscall.RawConn) error {
		var failure error
		err := socket.Control(func(fd uintptr) { failure = step(int(fd)) })
		return errors.Join(err, failure)
	}
}
