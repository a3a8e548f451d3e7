package firewall

import (
	"net/netip"
	"slices"

	"skep/internal/network/netfault"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

const needsOneNetwork = "several managers need addresses in one network, so leave it a worker, or connect the machines with a VPN " +
	"and advertise those addresses"

// CheckPromotion returns a Precondition error if NAT separates a swarmd from the managers. Without a report, it passes.
func CheckPromotion(s *store.Snapshot, swarmdID string) error {
	hosts := Hosts(s)
	i := slices.IndexFunc(hosts, func(h Host) bool { return h.Swarmd.GetId() == swarmdID })
	if i < 0 {
		return nil
	}
	candidate, name := hosts[i], state.NodeName(hosts[i].Engine)
	managers := slices.DeleteFunc(hosts, func(h Host) bool { return !Manages(h.Swarmd) })
	if candidate.isHiddenFrom(managers) {
		return model.Errorf(model.Precondition, "node %s can't be promoted: it is behind a router at %s, so the managers cannot "+
			"connect to its address %s; %s", name, candidate.Swarmd.GetStatus().GetAddr(), candidate.advertised(), needsOneNetwork)
	}
	// Managers that were joined by hand through routers with hairpinning work, and one of them may need a replacement.
	if len(managers) > 1 && slices.ContainsFunc(managers, Host.advertisesOutsideAddr) {
		return nil
	}
	for _, h := range append(managers, candidate) {
		if h.advertisesOutsideAddr() {
			return model.Errorf(model.Precondition, "node %s can't be promoted: %s is behind 1:1 NAT, and advertises %s; %s",
				name, state.NodeName(h.Engine), h.advertised(), needsOneNetwork)
		}
	}
	return nil
}

// HasOnlyManagerBehindNAT reports whether the swarm has one manager, and that is behind 1:1 NAT. [CheckPromotion] then refuses
// every machine.
func HasOnlyManagerBehindNAT(s *store.Snapshot) bool {
	managers := slices.DeleteFunc(Hosts(s), func(h Host) bool { return !Manages(h.Swarmd) })
	return len(managers) == 1 && managers[0].advertisesOutsideAddr()
}

func (h Host) advertised() string { return h.Report.GetWireguard().GetSelf().GetAddr() }

func (h Host) advertisesOutsideAddr() bool { return h.Report.GetWireguard().GetLocalAddr() != "" }

// isHiddenFrom reports whether h advertises a private address that no manager has a route to, and reaches the managers
// from a public one that is not its own.
func (h Host) isHiddenFrom(managers []Host) bool {
	advertised, err := netip.ParseAddr(h.advertised())
	seen := h.Swarmd.GetStatus().GetAddr()
	if err != nil || !advertised.Is4() || netfault.Public(h.advertised()) || !netfault.Public(seen) {
		return false
	}
	ownPublic, _ := netip.ParseAddr(h.Report.GetPublicAddress())
	seenAddr, _ := netip.ParseAddr(seen)
	if ownPublic.Is4() || !seenAddr.Is4() || h.Report.GetWireguard().GetPathEncrypted() {
		return false
	}
	hasRoute := func(manager Host) bool {
		return slices.ContainsFunc(manager.Routes(), func(route netip.Prefix) bool { return route.Contains(advertised) })
	}
	return !slices.ContainsFunc(managers, hasRoute)
}
