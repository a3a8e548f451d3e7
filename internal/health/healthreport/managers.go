package healthreport

import (
	"fmt"
	"maps"
	"net"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/health/problem"
	"skep/internal/network/firewall"
	"skep/internal/state"
	"skep/internal/state/pair"
)

const (
	// maxLag is how many entries a follower may trail before a warning. A busy leader always has some
	// in flight.
	maxLag = 5000
	// manyVoters is the largest recommended number of managers.
	manyVoters = 7
)

func (h *check) anyDiskFull() bool { return slices.ContainsFunc(h.managers, (*manager).diskFull) }

// isManager reports whether the machine with the given ID is a raft member.
func (h *check) isManager(id string) bool {
	return slices.ContainsFunc(h.managers, func(m *manager) bool { return m.NodeId == id })
}

// removeManager is the advice for a manager that is lost.
func removeManager(name string) string {
	return fmt.Sprintf("run 'swarmctl node demote %[1]s', then 'swarmctl node rm --force %[1]s'", name)
}

// checkQuorum reports a lost quorum, unless the remedy is to free disk space.
func (h *check) checkQuorum() {
	if r := h.response; h.present < r.Quorum && !h.anyDiskFull() {
		h.report(finding{
			kind: problem.QuorumLost, what: "the managers have lost quorum",
			why: fmt.Sprintf("%s reachable and %d are needed; the swarm cannot be changed, but tasks keep running",
				ofVoters(h.present, r.Voters), r.Quorum),
		})
	}
}

// checkReachability reports managers that are out of space, unreachable, lagging or still joining.
func (h *check) checkReachability() {
	for _, m := range h.managers {
		switch about := h.ofNode(m.NodeId); {
		case m.diskFull():
			h.report(finding{
				kind: problem.DiskFull, about: about,
				what: fmt.Sprintf("the disk of manager %s is full", m.name()), why: m.DiskError,
			})
		case m.Reachability == skep.ManagerHealth_UNREACHABLE:
			h.reportUnreachable(m)
		case m.Learner && m.reachable():
			h.report(finding{
				kind: problem.ManagerJoining, about: about,
				what: fmt.Sprintf("manager %s does not vote yet", m.name()),
				why:  "it is catching up with the raft log" + entriesLeft(m.Behind),
			})
		case !m.reachable():
			h.report(finding{
				kind: problem.ReachabilityUnknown, about: about,
				what: fmt.Sprintf("it is not known whether manager %s is reachable", m.name()),
				why:  "the leader was just elected",
			})
		case m.Behind > maxLag:
			h.report(finding{
				kind: problem.ManagerBehind, about: about,
				what: fmt.Sprintf("manager %s is %d entries behind", m.name(), m.Behind),
				why:  "its disk or network cannot keep up; if another manager fails, writes may have to wait for it",
			})
		}
	}
	for _, m := range h.machines {
		if id := m.Engine.GetId(); m.Swarmd.GetSpec().GetDesiredRole() == api.NodeRole_MANAGER && !h.isManager(id) {
			name := state.NodeName(m.Engine)
			h.report(finding{
				kind: problem.PromotionIncomplete, about: subject{object: name, name: h.ofNode(id).name},
				what: fmt.Sprintf("the promotion of node %s is not complete", name),
				why:  "it has not received its manager certificate or has not joined the raft group",
			})
		}
	}
}

func (h *check) reportUnreachable(m *manager) {
	silence := "the leader gets no response from " + m.Addr
	if m.UnreachableSince != nil {
		silence = fmt.Sprintf("the leader has had no response from %s for %s", m.Addr, durationText(h.Now.Sub(m.UnreachableSince.AsTime())))
	}
	f := finding{
		kind: problem.NodeDown, about: h.ofNode(m.NodeId),
		what:  fmt.Sprintf("manager %s is unreachable", m.name()),
		why:   silence + ": swarmd is not running there, or the network is partitioned",
		worse: h.response.CanLose == 0 && !m.Learner, // learners do not count towards the quorum
	}
	f.next = "restart swarmd on " + f.about.name
	if h.present >= h.response.Quorum { // a demotion needs the quorum
		f.next += "; " + h.ifLost(f.about)
	}
	isRefused := m.Version != "" && featuregate.CheckRollingUpgrade(m.name(), m.Version) != nil
	if isRefused {
		f.why = fmt.Sprintf("it runs Skep %s, which is too old to run beside the leader", m.Version)
		f.next = "install the leader's release on " + f.about.name + ", and restart swarmd there"
	}
	h.report(f)
}

func entriesLeft(behind uint64) string {
	switch behind {
	case 0:
		return ""
	case 1:
		return ": 1 entry is left"
	}
	return fmt.Sprintf(": %d entries are left", behind)
}

// checkSharedHosts reports managers that would fail together.
func (h *check) checkSharedHosts() {
	hosts := map[string][]string{}
	for _, m := range h.managers {
		if host, _, err := net.SplitHostPort(m.Addr); err == nil && !m.Learner && m.reachable() && !m.diskFull() {
			hosts[host] = append(hosts[host], m.name())
		}
	}
	for _, host := range slices.Sorted(maps.Keys(hosts)) {
		colocated := hosts[host]
		if len(colocated) < 2 {
			continue
		}
		f := finding{
			kind: problem.SharedHost, about: ofName(host),
			what: fmt.Sprintf("managers %s share the host %s", joinNames(colocated), host),
			why:  "they would fail together, but the others would keep the quorum",
		}
		if len(colocated) > int(h.response.CanLose) {
			f.worse, f.why = true, fmt.Sprintf("they would fail together, and the swarm can lose %d", h.response.CanLose)
		}
		h.report(f)
	}
}

// promoteAdvice returns the advice for too few managers, or "" if that is to add a machine.
func (h *check) promoteAdvice() string {
	if h.Snapshot != nil && firewall.HasOnlyManagerBehindNAT(h.Snapshot) {
		return "a manager behind 1:1 NAT must be the only one; to run three, first connect the machines with a VPN, and advertise those addresses"
	}
	canBePromoted := func(m pair.Machine) bool {
		if h.isManager(m.Engine.GetId()) {
			return false
		}
		return h.Snapshot == nil || firewall.CheckPromotion(h.Snapshot, m.Swarmd.GetId()) == nil
	}
	if !slices.ContainsFunc(h.machines, canBePromoted) {
		return ""
	}
	return "run three managers: promote a worker with 'swarmctl node promote NODE', or " + problem.AddManager
}

// checkSize advises on the number of managers.
func (h *check) checkSize() {
	switch voters := h.response.Voters; {
	case slices.ContainsFunc(h.managers, func(m *manager) bool { return m.Learner && m.reachable() }):
		// The number of voters is about to change.
	case voters == 1:
		h.report(finding{
			kind: problem.OneManager, what: "there is one manager",
			why: "if it fails, the swarm cannot be changed, but tasks keep running", next: h.promoteAdvice(),
		})
	case voters == 2:
		h.report(finding{
			kind: problem.TwoManagers, what: "two managers are worse than one",
			why: "the swarm loses quorum if either one fails", next: h.promoteAdvice(),
		})
	case voters > 0 && voters%2 == 0:
		h.report(finding{
			kind: problem.EvenManagers, what: fmt.Sprintf("%d managers tolerate no more failures than %d", voters, voters-1),
			why: "an even number only increases the quorum",
		})
	case voters > manyVoters:
		h.report(finding{
			kind: problem.ManyManagers, what: fmt.Sprintf("there are %d managers", voters),
			why: fmt.Sprintf("each write waits for %d of them; more than seven slow the swarm down", h.response.Quorum),
		})
	}
}
