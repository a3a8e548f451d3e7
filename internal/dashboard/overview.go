package dashboard

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/internal/observe/describe"
)

const (
	// leaderTimeout keeps a silent leader from delaying the page.
	leaderTimeout = 3 * time.Second
	// healthLifetime is how long an open page reuses a health report while the store is unchanged.
	healthLifetime = 5 * time.Second
	overviewNodes  = 12
)

type overview struct {
	Health                  badge
	Verdict                 string
	Managers                []managerChip
	Problems                []problem
	Stacks                  []stackGroup
	Nodes                   []nodeBox
	MoreProblems            int
	MoreServices, MoreNodes int
}

type managerChip struct {
	Name  string
	State badge
}

func (s *Server) overviewPage(r request) page {
	health, summary, redactors := s.health(r), s.summarize(r.snapshot), newRedactors(r.snapshot)
	services, moreServices := head(summary.services, rowsPerPage)
	machines, moreNodes := head(summary.machines, overviewNodes)
	o := overview{
		Health: healthBadge(health), Verdict: health.Verdict,
		Stacks: stackGroups(summary, services, redactors), MoreServices: moreServices,
		Nodes: nodeBoxes(r, machines), MoreNodes: moreNodes,
	}
	for _, m := range health.Managers {
		name := m.Hostname
		if n, ok := r.snapshot.Nodes.Get(m.NodeId); ok {
			name = nodeName(n)
		}
		o.Managers = append(o.Managers, managerChip{clip(cmp.Or(name, m.Addr), maxNameLen), managerBadge(m)})
	}
	o.Problems, o.MoreProblems = problems(r.snapshot, health.Problems, redactors)
	omitStatedReasons(o.Stacks, o.Problems)
	return page{"overview", o}
}

// keptHealth is the latest report that the leader gave to one open page.
type keptHealth struct {
	report  *skep.ClusterHealthResponse
	version uint64
	expires time.Time
}

// health returns the leader's report or, like swarmctl, this node's own if there is no leader.
func (s *Server) health(r request) *skep.ClusterHealthResponse {
	reason := cmp.Or(r.manager.Leadership().Absence(), "a majority of managers is unreachable, or an election is in progress")
	if kept := &r.polls.health; r.hasLeader() {
		if kept.version == r.snapshot.Version() && time.Now().Before(kept.expires) {
			return kept.report
		}
		ctx, cancel := context.WithTimeout(r.Context(), leaderTimeout)
		defer cancel()
		health, err := skep.NewInsightClient(s.cfg.Conn).ClusterHealth(ctx, &skep.ClusterHealthRequest{})
		switch {
		case err == nil:
			*kept = keptHealth{health, r.snapshot.Version(), time.Now().Add(healthLifetime)}
			return health
		case status.Code(err) == codes.DeadlineExceeded:
			verdict := "The leader has not answered within " + leaderTimeout.String() + "."
			return &skep.ClusterHealthResponse{Verdict: verdict}
		case r.hasLeader():
			return &skep.ClusterHealthResponse{Verdict: "No health report: " + redactor{}.message(status.Convert(err).Message())}
		}
	}
	node, err := skep.NewLocalClient(s.cfg.Conn).Status(r.Context(), &skep.StatusRequest{})
	if err != nil {
		node = &skep.StatusResponse{}
	}
	return describe.Leaderless(node, reason)
}

// healthBadge labels the managers' card, so it ignores warnings while every manager is well.
func healthBadge(health *skep.ClusterHealthResponse) badge {
	unwell := func(m *skep.ManagerHealth) bool { return managerBadge(m).Tone != toneGood }
	switch state := health.State; {
	case state == skep.ClusterHealthResponse_CRITICAL, state == skep.ClusterHealthResponse_NO_QUORUM:
		return badge{words(state), toneBad}
	case state == skep.ClusterHealthResponse_HEALTHY,
		state == skep.ClusterHealthResponse_WARNING && !slices.ContainsFunc(health.Managers, unwell):
		return badge{"quorum", toneGood} // "healthy" would seem to include the services
	default:
		return badge{words(state), toneWarning}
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
