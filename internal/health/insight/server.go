package insight

import (
	"context"
	"sync"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/images/logins"
	"skep/store"
	"skep/store/swarmds"
)

// Config configures a Server. All fields are required.
type Config struct {
	Store *store.Store
	// ClusterID is the ID of the cluster object.
	ClusterID string
	// Raft returns the current raft status without blocking. The server fills in a zero
	// Member.UnreachableSince from its own observations.
	Raft func() Raft
	// Disks, if set, queries the disks of the members. The result is keyed by raft ID.
	Disks func(context.Context) map[uint64]*skep.DiskStatusResponse
	// EngineDisks, if set, measures the disks of the paired engines.
	EngineDisks skep.EngineDisksServer
	// Logins, if set, checks the registry logins.
	Logins *logins.Server
	// Images, if set, returns the shipped images that are lost, and why managers cannot copy others.
	Images func(context.Context) (lost []string, failures map[string]string)
	// Receivers, if set, lists the receivers of notifications.
	Receivers func() []*skep.Receiver
	// Ask, if set, sends a request to the swarmd of a machine and returns its reply.
	Ask swarmds.Ask
	// Changed returns a channel that is closed when reachability may have changed.
	Changed func() <-chan struct{}
	// Now returns the wall-clock time. Nil means time.Now.
	Now func() time.Time
}

// Raft is the leader's view of the raft group. The server may modify it.
type Raft struct {
	// Leader is a raft ID, zero if none is known.
	Leader       uint64
	Term, Commit uint64
	Members      []Member
}

// Member is one member of the group.
type Member struct {
	RaftID       uint64
	NodeID, Addr string
	// Learner is set for a member that receives the log but does not vote.
	Learner      bool
	Reachability api.RaftMemberStatus_Reachability
	// UnreachableSince is when the leader lost contact, or zero if unknown.
	UnreachableSince time.Time
	// Match is the highest log index known to be replicated to the member.
	Match uint64
	// DiskError is set if the disk of the member's raft log is full.
	DiskError string
	// Version is the swarmd version that the member reported, if any.
	Version string
}

// Server serves Insight and ServiceInsight.
type Server struct {
	skep.UnimplementedInsightServer
	skep.UnimplementedServiceInsightServer
	cfg      Config
	refusals refusals
	absences absences

	mu sync.Mutex
	// unreachableSince is keyed by raft ID.
	unreachableSince map[uint64]time.Time
}

// New returns a server.
func New(cfg Config) *Server {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Server{cfg: cfg, unreachableSince: map[uint64]time.Time{}}
}

// Run records when members become unreachable and nodes go down, until ctx is done. Only the leader runs it.
func (s *Server) Run(ctx context.Context) error {
	defer s.forget()
	var following sync.WaitGroup
	defer following.Wait()
	following.Go(func() { s.absences.follow(ctx, s.cfg.Store, s.cfg.Now) })
	for {
		changed := s.cfg.Changed()
		s.view()
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

func (s *Server) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.unreachableSince)
}

// view returns the current raft status with UnreachableSince filled in.
func (s *Server) view() Raft {
	raft, now := s.cfg.Raft(), s.cfg.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	unreachableSince := make(map[uint64]time.Time, len(s.unreachableSince))
	for i, m := range raft.Members {
		if m.Reachability != api.RaftMemberStatus_UNREACHABLE || m.RaftID == raft.Leader {
			continue
		}
		since, ok := s.unreachableSince[m.RaftID]
		if !ok {
			since = now
		}
		unreachableSince[m.RaftID] = since
		if m.UnreachableSince.IsZero() {
			raft.Members[i].UnreachableSince = since
		}
	}
	s.unreachableSince = unreachableSince
	return raft
}
