package healthreport

import (
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/access/redact"
	"skep/internal/health/problem"
)

// Evaluate returns the health report.
func Evaluate(f Facts) *skep.ClusterHealthResponse {
	h := newCheck(f)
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
	h.checkMachineMemory()
	h.checkMemoryLimits()
	h.checkKills()
	h.checkHealthChecks()
	h.checkDevices()
	h.checkKeptFiles()
	h.checkNetwork()
	h.checkResolvers()
	h.checkAssumptions()
	h.checkIPVS()
	h.checkRefusedPorts()
	h.checkSites()
	h.checkHosts()
	h.checkAuthorizationPlugins()
	h.checkSilence()
	h.checkRefused()
	h.checkLogins()
	h.checkImages()
	h.checkImagePulls()
	h.checkLocalData()
	h.checkWriters()
	h.checkEndedContainers()
	h.checkAnonymousData()
	h.checkCopies()
	h.checkBackups()
	h.checkSchedules()
	h.checkVersions()
	h.checkRotation()
	h.checkSize()
	h.checkFlapping()
	h.checkLosses()
	h.checkScattered()
	h.checkMeshPorts()
	h.checkAutoUpdates()

	r := h.response
	h.explainDrains()
	h.raiseCauses()
	h.hideConfidential()
	slices.SortStableFunc(r.Problems, problem.WorstFirst)
	r.State, r.Verdict, r.Headline = h.state(), h.verdict(), h.headline()
	return r
}

// raiseCauses makes the loss of a node critical if it takes a service down. Receivers hear only of the cause.
func (h *check) raiseCauses() {
	for _, outage := range h.outages {
		if cause := h.find(outage.problem.CausedBy); cause.GetSeverity() >= skep.Problem_WARNING {
			cause.Severity = problem.NodeDown.Worst()
		}
	}
}

// hideConfidential redacts the task errors in the problems of services. The report also goes to the
// dashboard and to third parties.
func (h *check) hideConfidential() {
	finder := redact.NewFinder(h.Snapshot)
	for _, p := range h.response.Problems {
		if p.ServiceId != "" {
			values := finder.Service(p.ServiceId)
			p.Why, p.Next = values.Message(p.Why), values.Message(p.Next)
		}
	}
}

// state decides the exit status of 'swarmctl cluster health'. The problems must be sorted.
func (h *check) state() skep.ClusterHealthResponse_State {
	var worst skep.Problem_Severity
	if problems := h.response.Problems; len(problems) > 0 {
		worst = problems[0].Severity
	}
	switch r := h.response; {
	case r.Voters == 0:
		return skep.ClusterHealthResponse_UNKNOWN
	case h.anyDiskFull():
		return skep.ClusterHealthResponse_CRITICAL
	case h.present < r.Quorum:
		return skep.ClusterHealthResponse_NO_QUORUM
	case worst >= skep.Problem_CRITICAL, r.Voters > 2 && r.CanLose == 0:
		return skep.ClusterHealthResponse_CRITICAL
	case worst >= skep.Problem_WARNING:
		return skep.ClusterHealthResponse_WARNING
	}
	return skep.ClusterHealthResponse_HEALTHY
}

// verdict says how many managers may fail.
func (h *check) verdict() string {
	r := h.response
	count := fmt.Sprintf("%s reachable and %d are needed", ofVoters(h.present, r.Voters), r.Quorum)
	switch {
	case r.Voters == 0:
		return "The raft membership is unknown."
	case h.anyDiskFull():
		return fmt.Sprintf("A manager's disk is full: %s able to write and the quorum is %d.", ofVoters(h.present, r.Voters), r.Quorum)
	case h.present < r.Quorum:
		return "The swarm cannot be changed: " + count + "."
	case r.Voters == 1:
		return "One manager: if it fails, nothing can be changed."
	case r.Voters == 2:
		return "Two managers: if either fails, nothing can be changed."
	case r.CanLose == 0:
		return "If another manager fails, nothing can be changed: " + count + "."
	case h.present < r.Voters:
		return fmt.Sprintf("The swarm can lose %d more: %s.", r.CanLose, count)
	}
	return fmt.Sprintf("The swarm can lose %d of its %d managers.", r.CanLose, r.Voters)
}

// headline states the worst thing that is true, and counts the other warnings. The problems must be sorted.
func (h *check) headline() string {
	problems := h.response.Problems
	warnings := 0
	for warnings < len(problems) && problems[warnings].Severity >= skep.Problem_WARNING {
		warnings++
	}
	var text string
	told := 1
	starting := slices.IndexFunc(problems, func(p *skep.Problem) bool {
		isPast := p.Id == problem.RoutineExits.ID(p.ServiceId) || p.Id == problem.FilesLeftBehind.ID(p.ServiceId)
		return p.ServiceId != "" && !isPast
	})
	switch {
	case h.response.Voters == 0:
		return h.verdict()
	case len(h.outages) > 0 && h.present >= h.response.Quorum: // without a quorum, the statuses are stale
		text, told = h.outageText()
	case warnings > 0:
		text = problems[0].What
	case starting >= 0:
		text = problems[starting].What
	default:
		return "No problems found."
	}
	switch others := warnings - told; {
	case others == 1:
		text += " (and 1 more problem)"
	case others > 1:
		text += fmt.Sprintf(" (and %d more problems)", others)
	}
	return strings.ToUpper(text[:1]) + text[1:] + "."
}

// outageText names the services that are down, and their cause if they have the same. It also returns how many
// warnings the text covers.
func (h *check) outageText() (text string, told int) {
	var names []string
	cause := h.find(h.outages[0].problem.CausedBy)
	for _, outage := range h.outages {
		names = append(names, outage.service)
		if outage.problem.CausedBy != cause.GetId() {
			cause = nil
		}
	}
	text, told = "service "+names[0]+" is down", len(names)
	if len(names) > 1 {
		text = "services " + someNames(names) + " are down"
	}
	if cause.GetSeverity() >= skep.Problem_WARNING {
		text, told = text+", because "+cause.What, told+1
	}
	return text, told
}
