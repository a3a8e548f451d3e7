package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	interfacePoll = time.Second
	// namePatience limits the wait where going on gives the swarm no new manager address. The name may be one that only
	// other machines resolve, with which Skep up to 0.5.0 started.
	namePatience = time.Minute
)

// interfaceName matches what may be an interface, such as wg0 or eth0.100, but no IP address or qualified host name.
var interfaceName = regexp.MustCompile(`^[A-Za-z][\w-]{0,14}(\.\d+)*$`)

// advertisedName is the host of Config.Advertise, which is an IP address, an interface or a host name.
type advertisedName struct {
	name     string
	known    state
	addrs    func() []hostAddr
	resolves func(ctx context.Context, name string) bool
}

// awaitsIPv4 reports whether swarmd has last advertised an IPv4 address of this interface. After a boot, its IPv6
// address may arrive first.
func (a advertisedName) awaitsIPv4() bool {
	return a.known.AdvertisedIPv4 && a.name == a.known.AdvertisedInterface
}

// isInterface reports whether an interface of that name is up and has an address.
func (a advertisedName) isInterface() bool {
	return slices.ContainsFunc(a.addrs(), func(h hostAddr) bool {
		if h.iface != a.name || h.ip.IsLinkLocalUnicast() {
			return false
		}
		return h.ip.Is4() || !a.awaitsIPv4()
	})
}

// usable reports whether the name may be advertised, after swarmd has waited for the given time.
func (a advertisedName) usable(ctx context.Context, waited time.Duration) bool {
	stored := slices.ContainsFunc(a.known.Managers, func(addr string) bool { return strings.HasPrefix(addr, a.name+":") })
	isWorker := a.known.RaftID == 0 && len(a.known.Managers) > 0
	switch {
	case a.name == "", a.isInterface():
		return true
	case a.name == a.known.AdvertisedInterface: // a wildcard in DNS would resolve it
		return false
	case !interfaceName.MatchString(a.name):
		return true
	case (stored || isWorker) && waited >= namePatience:
		return true
	}
	return a.resolves(ctx, a.name)
}

func isHostName(ctx context.Context, name string) bool {
	if own, _ := os.Hostname(); strings.EqualFold(name, own) {
		return true
	}
	_, err := net.DefaultResolver.LookupHost(ctx, name)
	return err == nil
}

// resolveAdvertised replaces an interface in Config.Advertise with its address. It waits for one that comes up after
// swarmd, as that of a VPN may: other nodes would store its name, and never reach this one again.
func (n *node) resolveAdvertised(ctx context.Context, known state) (err error) {
	name, _ := splitOptionalPort(n.cfg.Advertise)
	advertised := advertisedName{name: name, known: known, addrs: hostAddrs, resolves: isHostName}
	if !advertised.usable(ctx, 0) {
		if err := n.awaitAdvertised(ctx, advertised); err != nil {
			return err
		}
	}
	given := n.cfg.Advertise
	if n.cfg.Advertise, err = resolveInterface(given); err != nil {
		return fmt.Errorf("--advertise-remote-api: %w", err)
	}
	if n.cfg.Advertise != given {
		host, _ := splitOptionalPort(n.cfg.Advertise)
		n.advertisedInterface = name
		n.advertisedIPv4 = net.ParseIP(host).To4() != nil
	}
	return nil
}

func (n *node) awaitAdvertised(ctx context.Context, advertised advertisedName) error {
	reason := fmt.Sprintf("swarmd waits for its --advertise-addr %s: bring that interface up, "+
		"or make the name resolve on this machine if it is a host name", advertised.name)
	if advertised.awaitsIPv4() {
		reason = fmt.Sprintf("swarmd waits for its --advertise-addr %s: bring that interface up with an IPv4 address, "+
			"or give the flag its IPv6 address", advertised.name)
	}
	n.cfg.Log.WarnContext(ctx, "the advertised address is not available yet", slog.String("reason", reason))
	stop, err := n.serveStarting(startingServer{message: reason, refusal: reason})
	if err != nil {
		return err
	}
	for began := time.Now(); await(ctx, interfacePoll, nil, nil); {
		if advertised.usable(ctx, time.Since(began)) {
			break
		}
	}
	n.starting.Store(new("swarmd is starting"))
	return errors.Join(ctx.Err(), stop())
}
