package node

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"sync"

	"skep/internal/network/firewall/firewallnode"
)

// A machine may boot before its router, and get its address only later. A manager without Config.Advertise then starts
// with the address that it advertised last, which the other nodes and its own engine know. It restarts if it gets another.

// replaces reports whether a manager should advertise source, the address of the default route, in place of last. An
// IPv4 address is not given up for IPv6, because a router announces that before a DHCP client asks again.
func replaces(source, last netip.Addr) bool {
	if !last.IsValid() {
		return true
	}
	return !source.IsLoopback() && (source.Is4() || last.Is6())
}

// managerAddr returns the address that the manager advertises. awaited is its host if the machine has yet to get that.
func (n *node) managerAddr(ctx context.Context, listening net.Addr) (addr string, awaited netip.Addr, err error) {
	addr, err = advertiseAddr(n.cfg.Advertise, listening, func() netip.Addr {
		ip, missing := n.chooseAddr(ctx)
		if missing {
			awaited = ip
		}
		return ip
	})
	return addr, awaited, err
}

// chooseAddr returns the address for a manager that was not given one, and whether the machine has yet to get it.
func (n *node) chooseAddr(ctx context.Context) (addr netip.Addr, missing bool) {
	known, _ := n.dir.load() // without it, the default route decides
	last, source := known.GuessedAddr, defaultSource()
	if !replaces(source, last) {
		n.cfg.Log.WarnContext(ctx, "no default route: advertising the previous address until the machine has one; "+
			"to choose another, set --advertise-addr", slog.Any("addr", last))
		return last, !firewallnode.HasAddress(last.String())
	}
	n.warnOfGuess(ctx, source)
	if source.IsLoopback() || source == last {
		return source, false
	}
	if err := n.dir.edit(func(s *state) bool { s.GuessedAddr = source; return true }); err != nil {
		n.cfg.Log.WarnContext(ctx, "failed to save the advertised address", slog.Any("error", err))
	}
	return source, false
}

// untilOtherAddr returns a context that is canceled if the machine gets another address in place of the awaited one,
// which may be zero. The caller must call end.
func (n *node) untilOtherAddr(ctx context.Context, awaited netip.Addr) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancel(ctx)
	if !awaited.IsValid() {
		return ctx, cancel
	}
	var watching sync.WaitGroup
	watching.Go(func() {
		for await(ctx, interfacePoll, nil, nil) {
			source := defaultSource() // read first, so that the awaited address never counts as another
			if firewallnode.HasAddress(awaited.String()) {
				return
			}
			if replaces(source, awaited) {
				n.cfg.Log.InfoContext(ctx, "the machine has got another address; restarting the manager", slog.Any("addr", source))
				cancel()
				return
			}
		}
	})
	return ctx, func() { cancel(); watching.Wait() }
}
