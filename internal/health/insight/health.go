package insight

import (
	"context"
	"iter"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/health/healthreport"
	"skep/internal/images/logins"
	"skep/store"
)

// EvaluateHealth reports the health of the managers at time now. The cluster may be nil.
func EvaluateHealth(now time.Time, raft Raft, cluster *api.Cluster, nodes iter.Seq[*api.Node]) *skep.ClusterHealthResponse {
	return healthreport.Evaluate(managerFacts(now, raft, cluster, nodes))
}

func managerFacts(now time.Time, raft Raft, cluster *api.Cluster, nodes iter.Seq[*api.Node]) healthreport.Facts {
	f := healthreport.Facts{Now: now, Term: raft.Term, Commit: raft.Commit, Cluster: cluster, Nodes: slices.Collect(nodes)}
	for _, m := range raft.Members {
		f.Members = append(f.Members, memberHealth(raft, m))
	}
	return f
}

// ClusterHealth reports the current health of the swarm.
func (s *Server) ClusterHealth(ctx context.Context, request *skep.ClusterHealthRequest) (*skep.ClusterHealthResponse, error) {
	refusedLogins := s.cfg.Logins.Refusals
	if rights.Unattended(ctx) {
		refusedLogins = s.cfg.Logins.PeriodicRefusals
	}
	facts := s.facts(ctx, refusedLogins)
	facts.PredictsLosses = true
	facts.Stack = request.GetStack()
	report := healthreport.Evaluate(facts)
	Reader{Snapshot: facts.Snapshot, Ask: s.cfg.Ask}.AddToProblems(ctx, report.Problems)
	return report, nil
}

// PeriodicHealth is like ClusterHealth, for a caller that asks all the time. It reuses older answers of registries,
// and leaves out the output of health checks, which receivers of notifications must not get.
func (s *Server) PeriodicHealth(ctx context.Context) *skep.ClusterHealthResponse {
	return healthreport.Evaluate(s.facts(ctx, s.cfg.Logins.PeriodicRefusals))
}

// facts collects the inputs of the health report.
func (s *Server) facts(ctx context.Context, refusedLogins func(context.Context, *store.Snapshot) []logins.Refusal) healthreport.Facts {
	raft := s.view()
	if s.cfg.Disks != nil {
		disks := s.cfg.Disks(ctx)
		for i, m := range raft.Members {
			raft.Members[i].DiskError = disks[m.RaftID].GetError()
		}
	}
	snapshot := s.cfg.Store.Read()
	cluster, _ := snapshot.Clusters.Get(s.cfg.ClusterID)
	f := managerFacts(s.cfg.Now(), raft, cluster, snapshot.Nodes.All())
	f.Snapshot, f.Refused, f.Absences = snapshot, s.refusals.recent(), s.absences.histories()
	if s.cfg.EngineDisks != nil {
		all, _ := s.cfg.EngineDisks.ListDisks(ctx, &skep.ListDisksRequest{}) // fails only for a named node
		f.EngineDisks = all.GetDisks()
	}
	if s.cfg.Logins != nil {
		f.RefusedLogins = refusedLogins(ctx, snapshot)
	}
	if s.cfg.Images != nil {
		f.LostImages, f.ImageCopyFailures = s.cfg.Images(ctx)
	}
	if s.cfg.Receivers != nil {
		f.Receivers = s.cfg.Receivers()
	}
	return f
}
