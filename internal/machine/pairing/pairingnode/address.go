package pairingnode

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"skep/internal/state/pair"
)

// addressMismatchError reports an engine that joined with an address that no longer holds. An engine keeps its
// addresses until it leaves the swarm.
type addressMismatchError struct {
	reason string
	code   pair.ProblemCode
	// restartFirst means that swarmd has no better address to give it.
	restartFirst bool
	// sinceStart means that the engine has started again since the machine last had the address, as after a boot.
	sinceStart bool
	// afterRestore means that the engine looks for a manager that this one has replaced.
	afterRestore bool
	// asNewNode means that the restored swarm would not accept the engine's certificate.
	asNewNode bool
}

func (e addressMismatchError) Error() string { return e.reason }

func flagMismatch(flag, configured, used string) error {
	reason := fmt.Sprintf("swarmd has %s %s, but its Docker Engine keeps using %s, the address that it joined with", flag, configured, used)
	return addressMismatchError{reason: reason, code: pair.ProblemNewFlag}
}

// checkAddresses compares the addresses of the engine with those of the machine, of the operator's flags and of
// the managers. managerAddr is where the engine would join.
func (l *Link) checkAddresses(ctx context.Context, m Membership, managerAddr string) error {
	if lost := l.lostAddress(m); lost != "" {
		mismatch := addressMismatchError{
			reason:       fmt.Sprintf("the machine no longer has the address %s, which its Docker Engine joined with", lost),
			restartFirst: !l.hasBetterAddress(ctx, lost, managerAddr),
			sinceStart:   l.startedWithoutAddress(m),
		}
		isOffline := mismatch.restartFirst && l.Node.SourceTowards(lost) == ""
		if isOffline && mismatch.sinceStart {
			mismatch.reason = "the machine has started without its address " + lost
			mismatch.code = pair.ProblemNoAddress
		}
		return mismatch
	}
	if l.Advertise != "" && !mayResolveTo(ctx, l.Advertise, m.addr) {
		return flagMismatch("--advertise-addr", l.Advertise, m.addr)
	}
	if l.DataPathAddr != "" && !mayResolveTo(ctx, l.DataPathAddr, m.dataPathAddr) {
		return flagMismatch("--data-path-addr", l.DataPathAddr, m.dataPathAddr)
	}
	if l.knowsNoManager(m) {
		return addressMismatchError{reason: fmt.Sprintf("its Docker Engine looks for the managers at %s, but they are at %s",
			strings.Join(m.managers, ", "), strings.Join(l.Node.Managers(), ", "))}
	}
	return nil
}

// knowsNoManager reports whether all the addresses at which the engine looks for the managers are outdated.
func (l *Link) knowsNoManager(m Membership) bool {
	return len(l.Node.Managers()) > 0 && len(m.managers) > 0 && !slices.ContainsFunc(m.managers, l.isManagerAddr)
}

func (l *Link) isManagerAddr(addr string) bool { return slices.Contains(l.Node.Managers(), addr) }

// lostAddress returns an address of the engine that the machine no longer has, or "".
func (l *Link) lostAddress(m Membership) string {
	if l.Node.LostAddress(m.addr) {
		return m.addr
	}
	if local := m.stored.LocalAddr; local != "" && !l.Node.HasAddress(local) {
		return local
	}
	return ""
}

// hasBetterAddress reports whether the engine could join the manager at managerAddr without the lost address.
func (l *Link) hasBetterAddress(ctx context.Context, lost, managerAddr string) bool {
	manager, _, _ := net.SplitHostPort(managerAddr)
	if manager == lost || l.DataPathAddr == lost {
		return false
	}
	if l.Advertise != "" && mayResolveTo(ctx, l.Advertise, lost) {
		return false
	}
	return net.ParseIP(l.Node.SourceTowards(manager)).IsGlobalUnicast()
}

// startedWithoutAddress is false if that is unknown, as just after an upgrade.
func (l *Link) startedWithoutAddress(m Membership) bool {
	addressed, current := l.Node.AddressedStart(), m.stored.writtenAt
	if addressed.IsZero() || current.IsZero() {
		return false
	}
	return !current.Equal(addressed)
}

// mayResolveTo is false only if host is known not to be addr.
func mayResolveTo(ctx context.Context, host, addr string) bool {
	want, err := netip.ParseAddr(addr)
	if err != nil {
		return true
	}
	ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	// A machine often resolves its own name to loopback, which says nothing about what others get.
	ips = slices.DeleteFunc(ips, netip.Addr.IsLoopback)
	return len(ips) == 0 || slices.ContainsFunc(ips, func(ip netip.Addr) bool { return ip.Unmap() == want.Unmap() })
}
