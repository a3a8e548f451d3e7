package dashboard

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/internal/observe/describe"
	"skep/internal/state/pair"
)

const (
	// healthTimeout keeps a silent leader from delaying the page.
	healthTimeout = 3 * time.Second
	overviewNodes = 12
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

type problem struct {
	Severity  badge
	What      link
	Why, Next string
}

func (s *Server) overviewPage(r request) page {
	health, summary, redactors := s.health(r), s.summarize(r.snapshot), newRedactors(r.snapshot)
	services, moreServices := head(summary.services, rowsPerPage)
	machines, moreNodes := head(summary.machines, overviewNodes)
	o := overview{
		Health: healthBadge(health.State), Verdict: health.Verdict,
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
	o.Problems, o.MoreProblems = problems(health, summary, redactors)
	return page{"overview", o}
}

// health returns the leader's report or, like swarmctl, this node's own if there is no leader.
func (s *Server) health(r request) *skep.ClusterHealthResponse {
	reason := cmp.Or(r.manager.Leadership().Absence(), "a majority of managers is unreachable, or an election is in progress")
	if r.hasLeader() {
		ctx, cancel := context.WithTimeout(r.Context(), healthTimeout)
		defer cancel()
		health, err := skep.NewInsightClient(s.cfg.Conn).ClusterHealth(ctx, &skep.ClusterHealthRequest{})
		switch {
		case err == nil:
			return health
		case status.Code(err) == codes.DeadlineExceeded:
			return &skep.ClusterHealthResponse{Verdict: "The leader has not answered within " + healthTimeout.String() + "."}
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

// problems returns the most severe problems of managers, services and nodes, and the number of others.
func problems(health *skep.ClusterHealthResponse, summary *summary, redactors redactors) ([]problem, int) {
	type candidate struct {
		problem
		redactor redactor
	}
	var all []candidate
	for _, p := range health.Problems {
		all = append(all, candidate{problem: problem{severityBadge(p.Severity), link{Text: p.What}, p.Why, p.Next}})
	}
	for _, m := range summary.machines {
		if n := m.Engine; n.GetStatus().GetState() == api.NodeStatus_DOWN {
			what := link{"node " + nodeName(n) + " is down", nodePath(pair.ID(n))}
			all = append(all, candidate{problem: problem{Severity: severityBadge(skep.Problem_WARNING), What: what, Why: n.GetStatus().GetMessage()}})
		}
	}
	for _, s := range summary.services {
		if state := convergenceBadge(s.convergence.State); state.Tone >= toneWarning {
			what := link{"service " + serviceName(s.service) + " runs " + describe.Replicas(s.convergence) + " tasks", servicePath(s.service.GetId())}
			all = append(all, candidate{problem{Severity: state, What: what, Why: s.convergence.Reason}, redactors.of(s.service.GetId())})
		}
	}
	slices.SortStableFunc(all, func(a, b candidate) int { return cmp.Compare(b.Severity.Tone, a.Severity.Tone) })
	shown, more := head(all, maxProblems)
	out := make([]problem, len(shown))
	for i, c := range shown {
		out[i] = problem{c.Severity, link{redactor{}.message(c.What.Text), c.What.Path}, c.redactor.message(c.Why), c.redactor.message(c.Next)}
	}
	return out, more
}

func healthBadge(state skep.ClusterHealthResponse_State) badge {
	switch state {
	case skep.ClusterHealthResponse_HEALTHY:
		return badge{"quorum", toneGood} // "healthy" would seem to include the services
	case skep.ClusterHealthResponse_CRITICAL, skep.ClusterHealthResponse_NO_QUORUM:
		return badge{words(state), toneBad}
	}
	return badge{words(state), toneWarning}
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
