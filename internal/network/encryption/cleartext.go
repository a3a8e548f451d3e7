package encryption

import (
	"slices"

	"skep/api/skep"
	"skep/internal/network/firewall"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// restrictCleartext adds the addresses to which self may send overlay traffic in the clear. It leaves a machine without
// any sealed pair unrestricted.
func (w *Swarm) restrictCleartext(self *Machine, plan *skep.WireGuardPlan) {
	if w.hasUnknownDataPath {
		return
	}
	plain, isEncrypted := slices.Clone(w.withoutTunnels), false
	for _, peer := range w.Machines {
		if peer == self {
			continue
		}
		if w.needsTunnel(self, peer) {
			isEncrypted = true
		} else if addr, isKnown := peer.dataPathAddr(); isKnown {
			plain = append(plain, addr)
		}
	}
	sealed := map[string]bool{}
	for _, p := range plan.GetPeers() {
		if p.GetStage() == Sealed {
			sealed[p.GetDataPathAddr()], isEncrypted = true, true
		}
	}
	if !isEncrypted {
		return
	}
	// An engine that has joined counts as a machine without swarmd until it is paired.
	plain = slices.DeleteFunc(plain, func(addr string) bool { return sealed[addr] })
	slices.Sort(plain)
	plan.RestrictsCleartext, plan.Plain = true, slices.Compact(plain)
}

// needsTunnel can hold although the plan of self has no tunnel to peer: if peer is a rival, or has not been heard yet.
func (w *Swarm) needsTunnel(self, peer *Machine) bool {
	stage, reason := w.Decide(self, peer)
	if reason == Unheard && w.setting != state.EncryptionOff {
		return max(stage, peer.StageTowards(self)) == Sealed
	}
	return stage == Sealed
}

// dataPathAddr falls back on the address from which the engine reaches the managers.
func (m *Machine) dataPathAddr() (string, bool) {
	if m.takesPart() {
		return m.Report.GetSelf().GetDataPathAddr(), true
	}
	return firewall.Address(m.Engine.GetStatus().GetAddr())
}

// hasUnknownDataPath reports whether an engine without swarmd may be receiving its overlay traffic at an address that no
// plan could name. A restriction would cut it off. That does not apply to an engine which the firewall has confined to
// one address from the start.
func hasUnknownDataPath(s *store.Snapshot, hasFirewall bool) bool {
	members := firewall.MembersOf(s)
	if !hasFirewall && len(members.Unreported) > 0 {
		return true
	}
	return slices.ContainsFunc(members.Unknown, model.BuildsOverlays)
}
