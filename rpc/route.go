package rpc

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"skep/internal/access/featuregate"
	"skep/model"
)

// Route selects the manager that handles a method.
type Route uint8

const (
	// Leader methods are handled by the leader: writes, sessions, the CA and membership.
	Leader = Route(featuregate.Leader)
	// Read methods are linearizable reads, handled by any manager.
	Read = Route(featuregate.Read)
	// Local methods are handled by the receiving process and never forwarded.
	Local = Route(featuregate.Local)
)

// LeaderWait is the maximum time a request waits for a leader.
const LeaderWait = 4 * time.Second

// Leadership is the raft state needed for routing.
type Leadership interface {
	// Leader returns the last known leader, and a channel that is closed when it may have
	// changed.
	Leader() (LeaderInfo, <-chan struct{})
	// ReadBarrier waits until the local store has every write acknowledged before the call.
	ReadBarrier(ctx context.Context) error
	// Connect returns a connection to the leader, with this manager's certificate.
	Connect(leader LeaderInfo) (grpc.ClientConnInterface, error)
	// Joined reports whether this manager is a raft member. It has no leader until then.
	Joined() bool
	// Absence explains why there is no leader and what to do. It is empty if unknown.
	Absence() string
}

// LeaderInfo identifies the leader. The zero value means there is none.
type LeaderInfo struct {
	// Self is true if this manager is the leader and ready for writes.
	Self bool
	// NodeID and Addr are the leader's node ID and address.
	NodeID, Addr string
}

// toLeader waits for a leader and returns the forwarding state, or nil if this manager is
// the leader.
func (s *server) toLeader(ctx context.Context, id Identity) (*forward, error) {
	leader, _ := s.cfg.Leadership.Leader()
	if leader.Self {
		return nil, nil
	}
	f := &forward{caller: id, until: time.Now().Add(LeaderWait)}
	leader, err := s.awaitLeader(ctx, f.until)
	if err != nil || leader.Self {
		return nil, err
	}
	// Never forward twice, even for a manager missing from the local store: the request would
	// lose its original identity. Non-managers do not forward and cannot cause a loop.
	if md, ok := metadata.FromIncomingContext(ctx); ok && isForwarded(md) && id.byManager {
		return nil, notLeaderError(leader.NodeID, leader.Addr)
	}
	f.leader = leader
	_, f.changed = s.cfg.Leadership.Leader()
	return f, nil
}

// awaitLeader waits until a leader is known or the deadline passes.
func (s *server) awaitLeader(ctx context.Context, until time.Time) (LeaderInfo, error) {
	leader, changed := s.cfg.Leadership.Leader()
	if leader != (LeaderInfo{}) {
		return leader, nil
	}
	ctx, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	for {
		select {
		case <-changed:
		case <-ctx.Done():
			return LeaderInfo{}, s.noLeader(ctx.Err())
		}
		if leader, changed = s.cfg.Leadership.Leader(); leader != (LeaderInfo{}) {
			return leader, nil
		}
	}
}

// read runs the read barrier for Read methods.
func (s *server) read(ctx context.Context, m *method) error {
	if m.route != Read || s.cfg.Leadership == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, LeaderWait)
	defer cancel()
	if err := s.cfg.Leadership.ReadBarrier(ctx); err != nil {
		return s.noLeader(err)
	}
	return nil
}

func (s *server) noLeader(err error) error {
	cause := s.cfg.Leadership.Absence()
	if cause == "" {
		cause = "a majority of managers is unreachable, or this manager is still starting: check \"swarmctl node ls\" and the managers' logs"
	}
	if errors.Is(err, context.DeadlineExceeded) { // LeaderWait expired; err adds nothing
		return model.Errorf(model.Unavailable, "the swarm has no leader: %s, then try again", cause)
	}
	return model.Errorf(model.Unavailable, "the swarm has no leader: %s, then try again: %w", cause, err)
}
