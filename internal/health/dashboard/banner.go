package dashboard

import (
	"cmp"
	"slices"

	"skep/api/skep"
	"skep/internal/health/problem"
)

// banner opens the overview with the worst thing that is true. Below that, it describes the managers.
type banner struct {
	State    badge
	Headline string
	// Verdict is empty if it is the headline.
	Verdict  string
	Managers []managerChip
	Losses   []*skep.MachineLoss
}

type managerChip struct {
	Name  string
	State badge
}

func newBanner(r request, health *skep.ClusterHealthResponse) banner {
	b := banner{State: healthBadge(health), Headline: redactor{}.message(problem.Headline(health))}
	if problem.Headline(health) != health.Verdict {
		b.Verdict = health.Verdict
	}
	for _, m := range health.Managers {
		name := m.Hostname
		if n, ok := r.snapshot.Nodes.Get(m.NodeId); ok {
			name = nodeName(n)
		}
		b.Managers = append(b.Managers, managerChip{clip(cmp.Or(name, m.Addr), maxNameLen), managerBadge(m)})
	}
	for _, loss := range health.Losses {
		b.Losses = append(b.Losses, &skep.MachineLoss{Hostname: clip(loss.Hostname, maxNameLen), Summary: redactor{}.message(loss.Summary)})
	}
	return b
}

// healthBadge is as severe as the first problem.
func healthBadge(health *skep.ClusterHealthResponse) badge {
	switch state := health.State; {
	case state == skep.ClusterHealthResponse_NO_QUORUM:
		return badge{words(state), toneBad}
	case len(health.Problems) > 0 && health.Problems[0].Severity >= skep.Problem_WARNING:
		return severityBadge(health.Problems[0].Severity)
	case state != skep.ClusterHealthResponse_HEALTHY:
		return badge{words(state), toneWarning}
	case slices.ContainsFunc(health.Problems, func(p *skep.Problem) bool { return p.ServiceId != "" }):
		return badge{"starting", toneBusy}
	default:
		return badge{words(state), toneGood}
	}
}

func severityBadge(severity skep.Problem_Severity) badge {
	switch severity {
	case skep.Problem_CRITICAL:
		return badge{words(severity), toneBad}
	case skep.Problem_WARNING:
		return badge{words(severity), toneWarning}
	}
	return badge{words(severity), toneIdle}
}

func managerBadge(m *skep.ManagerHealth) badge {
	switch {
	case m.DiskError != "":
		return badge{"disk full", toneBad}
	case m.Leader:
		return badge{"leader", toneGood}
	case m.Reachability == skep.ManagerHealth_UNREACHABLE:
		return badge{"unreachable", toneBad}
	case m.Learner:
		return badge{"catching up", toneBusy}
	case m.Reachability == skep.ManagerHealth_REACHABLE:
		return badge{"reachable", toneGood}
	}
	return badge{"unknown", toneIdle}
}
