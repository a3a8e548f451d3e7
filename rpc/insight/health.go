package insight

import (
	"cmp"
	"fmt"
	"iter"
	"net"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
)

const (
	// maxLag is how many entries a follower may trail before a warning. A busy leader always has some
	// in flight.
	maxLag = 5000
	// lateRenewal is the remaining fraction of a certificate's lifetime at which renewal is overdue.
	// Nodes renew after 50 to 80% of it.
	lateRenewal = 0.15
	// lateRoot is how long before the root expires a rotation is advised.
	lateRoot = 90 * 24 * time.Hour
	// manyVoters is the largest recommended number of managers.
	manyVoters = 7
)

// EvaluateHealth reports the health of the managers at time now. The cluster may be nil.
func EvaluateHealth(now time.Time, raft Raft, cluster *api.Cluster, nodes iter.Seq[*api.Node]) *skep.ClusterHealthResponse {
	return evaluate(gather(now, raft, cluster, nodes), raft, cluster)
}

func evaluate(f facts, raft Raft, cluster *api.Cluster) *skep.ClusterHealthResponse {
	r := &skep.ClusterHealthResponse{
		Term: raft.Term, CommitIndex: raft.Commit,
		Autolock:     cluster.GetSpec().GetEncryptionConfig().GetAutoLockManagers(),
		RootDigest:   cluster.GetRootCa().GetCaCertHash(),
		RootRotation: f.rotation,
	}
	present := uint32(0)
	for _, m := range f.managers {
		r.Managers = append(r.Managers, m.ManagerHealth)
		if m.Leader {
			r.LeaderNodeId = m.NodeId
		}
		if !m.Learner {
			r.Voters++
			if m.reachable() && !m.diskFull() {
				present++
			}
		}
	}
	r.Quorum = r.Voters/2 + 1
	r.CanLose = max(present, r.Quorum) - r.Quorum

	h := healthCheck{facts: f, response: r, present: present}
	h.checkQuorum()
	h.checkReachability()
	h.checkCertificates()
	h.checkSharedHosts()
	h.checkEngines()
	h.checkNodes()
	h.checkServices()
	h.checkReceivers()
	h.checkUsers()
	h.checkEngineDisks()
	h.checkAuthorizationPlugins()
	h.checkSilence()
	h.checkRefused()
	h.checkLogins()
	h.checkLocalData()
	h.checkSchedules()
	h.checkTransitions()
	h.checkSize()
	slices.SortStableFunc(h.response.Problems, func(x, y *skep.Problem) int { return cmp.Compare(y.Severity, x.Severity) })
	h.conclude()
	return r
}

// healthCheck accumulates a health report.
type healthCheck struct {
	facts
	response *skep.ClusterHealthResponse
	// present is the number of reachable voters whose disk is not full.
	present uint32
	// failures summarizes the problems that make the state CRITICAL even if the managers are well.
	failures []string
}

func (h *healthCheck) problem(about subject, severity skep.Problem_Severity, what, why, next string) {
	h.response.Problems = append(h.response.Problems, &skep.Problem{
		Id: about.id, ServiceId: about.serviceID, NodeId: about.nodeID, Stack: about.stack, CausedBy: about.causedBy,
		Severity: severity, What: what, Why: why, Next: next,
	})
}

// failure reports a problem that keeps services from working. Unlike other problems, it makes
// 'swarmctl cluster health' fail without --strict.
func (h *healthCheck) failure(about subject, what, why, next string) {
	h.problem(about, skep.Problem_CRITICAL, what, why, next)
	h.failures = append(h.failures, what)
}

func (h *healthCheck) anyDiskFull() bool { return slices.ContainsFunc(h.managers, (*manager).diskFull) }

// checkQuorum reports a lost quorum, unless the remedy is to free disk space.
func (h *healthCheck) checkQuorum() {
	if r := h.response; h.present < r.Quorum && !h.anyDiskFull() {
		h.problem(ofSwarm("quorum-lost"), skep.Problem_CRITICAL,
			"the managers have lost quorum",
			fmt.Sprintf("%s reachable and %d are needed; the swarm cannot be changed, but tasks keep running", ofVoters(h.present, r.Voters), r.Quorum),
			"start the missing managers; if they are permanently lost, restart a remaining one with 'swarmd --force-new-cluster'")
	}
}

// checkReachability reports managers that are out of space, unreachable, lagging or still joining.
func (h *healthCheck) checkReachability() {
	severity := skep.Problem_WARNING
	if h.response.CanLose == 0 {
		severity = skep.Problem_CRITICAL
	}
	for _, m := range h.managers {
		switch behind := m.Behind; {
		case m.diskFull():
			h.problem(ofNode("disk-full", m.NodeId),
				skep.Problem_CRITICAL, fmt.Sprintf("the disk of manager %s is full", m.name()), m.DiskError,
				fmt.Sprintf("free some space on %s; it recovers without a restart", m.name()))
		case m.Reachability == skep.ManagerHealth_UNREACHABLE:
			what := fmt.Sprintf("manager %s is unreachable", m.name())
			if m.UnreachableSince != nil {
				what += " since " + m.UnreachableSince.AsTime().UTC().Format(time.RFC3339)
			}
			s := severity
			if m.Learner {
				s = skep.Problem_WARNING // learners do not count towards the quorum
			}
			h.problem(ofNode(nodeDown, m.NodeId), s, what,
				fmt.Sprintf("the leader gets no response from %s: swarmd is not running there, or the network is partitioned", m.Addr),
				fmt.Sprintf("restart swarmd on %[1]s; if it is permanently lost, run 'swarmctl node demote %[1]s', then 'swarmctl node rm --force %[1]s'", m.name()))
		case m.Learner && m.reachable():
			h.problem(ofNode("manager-joining", m.NodeId), skep.Problem_NOTE,
				fmt.Sprintf("manager %s does not vote yet", m.name()),
				"it is catching up with the raft log"+entriesLeft(behind),
				"wait; it becomes a voter once it has caught up")
		case !m.reachable():
			h.problem(ofNode("reachability-unknown", m.NodeId),
				skep.Problem_NOTE, fmt.Sprintf("it is not known whether manager %s is reachable", m.name()),
				"the leader was just elected", "try again in a moment")
		case behind > maxLag:
			h.problem(ofNode("manager-behind", m.NodeId), skep.Problem_WARNING,
				fmt.Sprintf("manager %s is %d entries behind", m.name(), behind),
				"its disk or network cannot keep up; if another manager fails, writes may have to wait for it",
				fmt.Sprintf("check the disk and network of %s", m.name()))
		}
	}
	for _, name := range h.absent {
		h.problem(ofName("promotion-incomplete", name), skep.Problem_NOTE,
			fmt.Sprintf("the promotion of node %s is not complete", name),
			"it has not received its manager certificate or has not joined the raft group",
			fmt.Sprintf("if this persists, check 'swarmctl node inspect %s' and that node's swarmd log", name))
	}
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

// checkCertificates reports expired and expiring certificates.
func (h *healthCheck) checkCertificates() {
	for _, m := range h.managers {
		if m.certificate == nil {
			continue
		}
		expired, expiring := ofNode("certificate-expired", m.NodeId), ofNode("certificate-expiring", m.NodeId)
		if m.Reachability == skep.ManagerHealth_UNREACHABLE { // it cannot renew
			expired.causedBy = ofNode(nodeDown, m.NodeId).id
			expiring.causedBy = expired.causedBy
		}
		validity := m.certificate.NotAfter.Sub(m.certificate.NotBefore)
		switch left := m.certificate.NotAfter.Sub(h.now); {
		case left <= 0:
			h.problem(expired, skep.Problem_CRITICAL,
				fmt.Sprintf("the certificate of manager %s has expired", m.name()),
				"it was not renewed in time, and the other managers now reject it",
				fmt.Sprintf("check the clock of %[1]s and restart swarmd there to request a new certificate", m.name()))
		case float64(left) < lateRenewal*float64(validity):
			h.problem(expiring, skep.Problem_WARNING,
				fmt.Sprintf("the certificate of manager %s expires in %s", m.name(), durationText(left)),
				"renewal is overdue, and the other managers will reject an expired certificate",
				fmt.Sprintf("check the swarmd log on %s for renewal errors", m.name()))
		}
	}
	if h.root == nil {
		return
	}
	switch left := h.root.NotAfter.Sub(h.now); {
	case left <= 0:
		h.problem(ofSwarm("root-expired"),
			skep.Problem_CRITICAL, "the root certificate of the swarm has expired",
			"nodes can no longer authenticate each other", "check the clocks of the managers")
	case left < lateRoot && h.rotation == nil:
		h.problem(ofSwarm("root-expiring"),
			skep.Problem_WARNING, "the root certificate of the swarm expires in "+durationText(left),
			"after that, nodes cannot authenticate each other", "rotate it with 'swarmctl cluster rotate-ca'")
	}
}

// checkSharedHosts reports managers that would fail together.
func (h *healthCheck) checkSharedHosts() {
	hosts := map[string][]string{}
	var names []string
	for _, m := range h.managers {
		host, _, err := net.SplitHostPort(m.Addr)
		if err != nil || m.Learner || !m.reachable() || m.diskFull() {
			continue
		}
		if hosts[host] == nil {
			names = append(names, host)
		}
		hosts[host] = append(hosts[host], m.name())
	}
	slices.Sort(names)
	for _, host := range names {
		colocated := hosts[host]
		if len(colocated) < 2 {
			continue
		}
		severity, why := skep.Problem_NOTE, "they would fail together, but the others would keep the quorum"
		if len(colocated) > int(h.response.CanLose) {
			severity, why = skep.Problem_WARNING, fmt.Sprintf("they would fail together, and the swarm can lose %d", h.response.CanLose)
		}
		h.problem(ofName("shared-host", host),
			severity, fmt.Sprintf("managers %s share the host %s", joinNames(colocated), host), why,
			"run each manager on a separate machine")
	}
}

// checkTransitions reports unfinished upgrades and blocked root rotations.
func (h *healthCheck) checkTransitions() {
	versions := map[string][]string{}
	var known []string
	for _, m := range h.managers {
		if m.Version == "" {
			continue
		}
		if versions[m.Version] == nil {
			known = append(known, m.Version)
		}
		versions[m.Version] = append(versions[m.Version], m.name())
	}
	if len(known) > 1 {
		slices.Sort(known)
		for i, v := range known {
			known[i] = v + " on " + joinNames(versions[v])
		}
		h.problem(ofSwarm("mixed-versions"),
			skep.Problem_NOTE, "the managers run different versions", strings.Join(known, ", "),
			"finish the upgrade, one manager at a time")
	}
	if h.rotation == nil {
		return
	}
	for _, n := range h.rotation.Waiting {
		if n.Reason == "" {
			continue
		}
		name := cmp.Or(n.Hostname, n.NodeId)
		h.problem(ofNode("rotation-blocked", n.NodeId).because(h.node(n.NodeId)), skep.Problem_WARNING,
			fmt.Sprintf("the root CA rotation is blocked by node %s", name), n.Reason,
			fmt.Sprintf("repair %[1]s, or remove it with 'swarmctl node rm --force %[1]s'", name))
	}
}

// checkSize advises on the number of managers.
func (h *healthCheck) checkSize() {
	const addManagers = "run three managers: use 'swarmctl node promote' or 'swarmctl cluster join-token manager'"
	switch voters := h.response.Voters; {
	case slices.ContainsFunc(h.managers, func(m *manager) bool { return m.Learner && m.reachable() }):
		// The number of voters is about to change.
	case voters == 1:
		h.problem(ofSwarm("one-manager"),
			skep.Problem_NOTE, "there is one manager",
			"if it fails, the swarm cannot be changed, but tasks keep running", addManagers)
	case voters == 2:
		h.problem(ofSwarm("two-managers"),
			skep.Problem_WARNING, "two managers are worse than one",
			"the swarm loses quorum if either one fails", addManagers)
	case voters%2 == 0:
		h.problem(ofSwarm("even-managers"),
			skep.Problem_NOTE, fmt.Sprintf("%d managers tolerate no more failures than %d", voters, voters-1),
			"an even number only increases the quorum", "promote one more node, or demote one")
	case voters > manyVoters:
		h.problem(ofSwarm("many-managers"),
			skep.Problem_NOTE, fmt.Sprintf("there are %d managers", voters),
			fmt.Sprintf("each write waits for %d of them; more than seven slow the swarm down", h.response.Quorum), "demote some managers")
	}
}

// conclude sets the overall state and verdict.
func (h *healthCheck) conclude() {
	r := h.response
	voters, missing := r.Voters, r.Voters-h.present
	switch {
	case voters == 0:
		r.State, r.Verdict = skep.ClusterHealthResponse_UNKNOWN, "The raft membership is unknown."
		return
	case h.anyDiskFull():
		r.State = skep.ClusterHealthResponse_CRITICAL
		r.Verdict = fmt.Sprintf("A manager's disk is full: %s able to write and the quorum is %d.", ofVoters(h.present, voters), r.Quorum)
		return
	case h.present < r.Quorum:
		r.State = skep.ClusterHealthResponse_NO_QUORUM
		r.Verdict = fmt.Sprintf("The swarm cannot be changed: %s reachable and %d are needed.", ofVoters(h.present, voters), r.Quorum)
		return
	case voters == 1:
		r.Verdict = "The swarm cannot lose its only manager."
	case voters == 2:
		r.Verdict = "The swarm cannot lose a manager: the quorum needs both."
	case r.CanLose == 0:
		r.Verdict = fmt.Sprintf("The swarm cannot lose another manager: %s reachable and %d are needed.", ofVoters(h.present, voters), r.Quorum)
	case missing > 0:
		r.Verdict = fmt.Sprintf("The swarm can lose %d more: %s reachable and %d are needed.", r.CanLose, ofVoters(h.present, voters), r.Quorum)
	default:
		r.Verdict = fmt.Sprintf("The swarm can lose %d of its %d managers.", r.CanLose, voters)
	}
	switch {
	case len(h.failures) > 0:
		r.State = skep.ClusterHealthResponse_CRITICAL
		r.Verdict = fmt.Sprintf("The swarm needs attention: %s. %s", h.failures[0], r.Verdict)
	case voters > 2 && r.CanLose == 0:
		r.State = skep.ClusterHealthResponse_CRITICAL
	case len(r.Problems) > 0 && r.Problems[0].Severity >= skep.Problem_WARNING:
		r.State = skep.ClusterHealthResponse_WARNING
	default:
		r.State = skep.ClusterHealthResponse_HEALTHY
	}
}

// ofVoters formats "2 of 3 managers are".
func ofVoters(n, all uint32) string {
	verb := "are"
	if n == 1 {
		verb = "is"
	}
	return fmt.Sprintf("%d of %d managers %s", n, all, verb)
}

// joinNames formats "a, b and c".
func joinNames(names []string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:len(names)-1], ", ") + " and " + names[len(names)-1]
}

// someNames is like joinNames, but lists at most five and counts the others.
func someNames(names []string) string {
	const limit = 5
	if len(names) > limit {
		names = append(names[:limit:limit], fmt.Sprintf("%d more", len(names)-limit))
	}
	return joinNames(names)
}

// durationText formats d in its largest unit, rounded down.
func durationText(d time.Duration) string {
	for _, unit := range []struct {
		size time.Duration
		name string
	}{{24 * time.Hour, "day"}, {time.Hour, "hour"}, {time.Minute, "minute"}} {
		if n := int(d / unit.size); n == 1 {
			return "1 " + unit.name
		} else if n > 1 {
			return fmt.Sprintf("%d %ss", n, unit.name)
		}
	}
	return "less than a minute"
}
