package dashboard

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/backup/coverage"
	"skep/internal/health/problem"
	"skep/internal/service/describe"
)

const (
	// leaderTimeout keeps a silent leader from delaying the page.
	leaderTimeout = 3 * time.Second
	// healthLifetime is how long an open page reuses a health report while the store is unchanged.
	healthLifetime = 5 * time.Second
	overviewNodes  = 12
)

type overview struct {
	Banner                  banner
	Problems                []problemRow
	Stacks                  []stackGroup
	Nodes                   []nodeBox
	Sites                   []siteRow
	MoreProblems, MoreSites int
	MoreServices, MoreNodes int
	// OnlyNotes is set if none of the problems is a warning.
	OnlyNotes bool
	// BackedUp is the time of the last backup, if there is one. Backup describes it.
	BackedUp, Backup string
}

func (s *Server) overviewPage(r request) page {
	health, summary, redactors := s.health(r), s.summarize(r.snapshot), newRedactors(r.snapshot)
	services, moreServices := head(summary.services, rowsPerPage)
	machines, moreNodes := head(summary.machines, overviewNodes)
	o := overview{
		Banner: newBanner(r, health),
		Stacks: stackGroups(summary, services, redactors), MoreServices: moreServices,
		Nodes: s.nodeBoxes(r, machines), MoreNodes: moreNodes,
	}
	o.Problems, o.MoreProblems = problems(r.snapshot, health.Problems, redactors)
	o.Sites, o.MoreSites = siteRows(r, redactors)
	o.OnlyNotes = len(health.Problems) > 0 && health.Problems[0].Severity == skep.Problem_NOTE
	backups := coverage.Status(r.snapshot, r.now)
	at, text := describe.LastBackup(backups, len(backups) > 0)
	o.Backup = text
	if at != nil {
		o.BackedUp = timestamp(at.AsTime())
	}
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
		ctx, cancel := context.WithTimeout(rights.MarkUnattended(r.Context()), leaderTimeout)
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
	health := problem.Leaderless(node, reason)
	health.Managers = knownManagers(r.manager, node.Addr)
	return health
}

// knownManagers describes the managers without a leader. Only a leader hears from all of them, so no other one counts
// as reachable.
func knownManagers(m Manager, ownAddr string) []*skep.ManagerHealth {
	var managers []*skep.ManagerHealth
	for _, member := range m.Members() {
		h := &skep.ManagerHealth{NodeId: member.GetNodeId(), Addr: member.GetAddr()}
		if member.GetAddr() == ownAddr {
			h.Reachability = skep.ManagerHealth_REACHABLE
		} else if member.GetStatus().GetReachability() == api.RaftMemberStatus_UNREACHABLE {
			h.Reachability = skep.ManagerHealth_UNREACHABLE
		}
		managers = append(managers, h)
	}
	return managers
}
