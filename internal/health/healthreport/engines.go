package healthreport

import (
	"fmt"
	"net"
	"slices"
	"time"

	"skep/api"
	"skep/internal/health/problem"
	"skep/internal/network/firewall"
	"skep/internal/network/netfault"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/manager/gossip"
	"skep/model"
)

// checkEngines reports problems between a swarmd and the Docker Engine on its machine.
func (h *check) checkEngines() {
	for _, m := range h.machines {
		id, name := m.Engine.GetId(), state.NodeName(m.Engine)
		switch reason := m.Problem(); {
		case isDown(m.Swarmd) && !isDown(m.Engine) && m.Swarmd.GetRole() == api.NodeRole_WORKER:
			h.report(finding{
				kind: problem.SwarmdDown, about: h.ofNode(id).because(m.Engine),
				what: fmt.Sprintf("swarmd on node %s is down", name),
				why:  "its Docker Engine keeps running containers, but the node cannot become a manager",
				next: h.lostTunnelRemedy(id, h.ofNode(id).name),
			})
		case h.isDownOverAddress(m) && h.find(problem.NodeDown.ID(id)) == nil: // checkNodes names the cause
		case awaitsAddress(m):
			h.report(h.withoutAddress(problem.AddressMismatch, m))
		case m.AddressMismatch() && !isDown(m.Swarmd):
			h.report(finding{
				kind: problem.AddressMismatch, about: h.ofNode(id),
				what: fmt.Sprintf("the Docker Engine of node %s uses an outdated address", name),
				why:  mismatchCause(m), next: mismatchRemedy(m, h.ofNode(id).name),
			})
		case m.EngineHangs() && isDown(m.Engine): // checkNodes names the cause
		case m.EngineHangs():
			h.report(finding{
				kind: problem.EngineHangs, about: h.ofNode(id),
				what: fmt.Sprintf("the Docker Engine of node %s does not respond", name),
				why:  reason + ", so the managers do not know whether its tasks run, and restart none",
			})
		case reason != "" && !isDown(m.Swarmd):
			h.report(finding{
				kind: problem.EngineProblem, about: h.ofNode(id).because(m.Engine),
				what: fmt.Sprintf("node %s has a problem with its Docker Engine", name), why: reason,
			})
		case h.awaitsEngine(m):
			h.report(h.withoutEngine(m))
		case !m.Paired() && model.BuildsOverlays(m.Engine):
			h.checkUnpairedEngine(m.Engine)
		}
	}
}

// joinPatience is how long a new machine's engine may take to join before that counts as a problem.
const joinPatience = 30 * time.Second

// awaitsEngine reports whether the running swarmd of m should have joined its engine by now. A swarmd that
// cannot reach the address which the managers advertise cannot report that, although its first session goes on.
func (h *check) awaitsEngine(m pair.Machine) bool {
	if m.Paired() || !pair.WantsEngine(m.Swarmd) || m.Swarmd.GetStatus().GetState() != api.NodeStatus_READY {
		return false
	}
	if slices.ContainsFunc(h.listed, firewall.IsDockerManager) { // a takeover pairs the engines only when it finishes
		return false
	}
	isItsEngine := func(n *api.Node) bool { // it has joined, and is about to be paired
		return model.BuildsOverlays(n) && !isDown(n) && state.NodeName(n) == state.NodeName(m.Swarmd)
	}
	isLate := h.Now.Sub(m.Swarmd.GetMeta().GetCreatedAt().AsTime()) > joinPatience
	return isLate && !slices.ContainsFunc(h.listed, isItsEngine)
}

func (h *check) withoutEngine(m pair.Machine) finding {
	name := state.NodeName(m.Swarmd)
	var addrs []string
	hasPublicManager := false
	for _, manager := range h.managers {
		host, _, _ := net.SplitHostPort(manager.Addr)
		addrs = append(addrs, manager.Addr)
		hasPublicManager = hasPublicManager || netfault.Public(host)
	}
	f := finding{
		kind: problem.EngineNotJoined, about: h.ofNode(m.Swarmd.GetId()),
		what: fmt.Sprintf("the Docker Engine of node %s has not joined", name),
		why:  fmt.Sprintf("it must reach a manager at %s; until then, the node runs no containers", someNames(addrs)),
	}
	if !hasPublicManager {
		f.next = f.kind.Remedy(f.about.name) + "; " + netfault.AdvertisePublicAddress
	}
	return f
}

// isDownOverAddress reports whether the engine of m is down because its address no longer holds, outside the silence
// of a drain.
func (h *check) isDownOverAddress(m pair.Machine) bool {
	onlyEngineIsDown := isDown(m.Engine) && !isDown(m.Swarmd)
	return onlyEngineIsDown && m.AddressMismatch() && !h.isSilenced(m.Engine)
}

func mismatchCause(m pair.Machine) string {
	return m.Problem() + "; swarmd changes that by itself only while the engine runs no task"
}

// mismatchRemedy leaves out the restart of swarmd if that already runs with the new address.
func mismatchRemedy(m pair.Machine, name string) string {
	if !m.HasNewAddressFlag() {
		return problem.AddressMismatch.Remedy(name)
	}
	return "on " + name + ", " + problem.RejoinEngine + "; if the flag is a mistake, correct /etc/default/swarmd and restart swarmd instead"
}

// awaitsAddress reports whether m has booted without an address, and has not got one since.
func awaitsAddress(m pair.Machine) bool {
	return m.AddressMismatch() && !isDown(m.Swarmd) && m.BootedWithoutAddress()
}

func (h *check) withoutAddress(kind problem.Kind, m pair.Machine) finding {
	name := state.NodeName(m.Engine)
	return finding{
		kind: kind, about: h.ofNode(m.Engine.GetId()),
		what: fmt.Sprintf("node %s has no address yet", name),
		why:  m.Problem() + "; its services start by themselves when an address arrives",
		next: fmt.Sprintf("wait; if no address arrives, check the network connection of %s and its router", name),
	}
}

// checkUnpairedEngine reports an engine on the machine of a manager that runs without --engine.
func (h *check) checkUnpairedEngine(engine *api.Node) {
	for _, m := range h.managers {
		if !sharesHost(m, engine) || usesEngine(h.byID[m.NodeId]) {
			continue
		}
		about := h.ofNode(m.NodeId)
		about.name = engine.GetId() // both nodes have the machine's name
		h.report(finding{
			kind: problem.UnpairedEngine, about: about,
			what: fmt.Sprintf("manager %s shares its machine with an unpaired Docker Engine", m.name()),
			why: fmt.Sprintf("the machine counts as two nodes, the engine does not match node.role==manager, "+
				"and with --gossip on both need port %d", gossip.Port),
		})
	}
}

func sharesHost(m *manager, n *api.Node) bool {
	host, _, err := net.SplitHostPort(m.Addr)
	return err == nil && host == n.GetStatus().GetAddr()
}

// usesEngine reports whether the swarmd of m runs with --engine.
func usesEngine(m pair.Machine) bool { return m.Paired() || m.Problem() != "" }
