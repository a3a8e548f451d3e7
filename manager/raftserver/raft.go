package raftserver

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/raft/transport"
)

const (
	// defaultMaxSnapshot is the default for Raft.MaxSnapshot.
	defaultMaxSnapshot = 1 << 30
	// healthWait bounds a candidate's health check. The candidate's own RPC times out after 2 s.
	healthWait = 1500 * time.Millisecond
)

// Member is the local raft member. Its methods queue work without waiting for it.
type Member interface {
	// ID returns the member's raft ID.
	ID() uint64
	// Step delivers a peer's message. It returns a NotFound error with the text state.MemberRemovedMessage
	// if the sender was removed.
	Step(ctx context.Context, m *raftpb.Message) error
	// Meet registers a leader that is not in the local membership yet, so that it can be replied to.
	Meet(id uint64, nodeID string)
	// ReportReachable records that a peer has connected.
	ReportReachable(id uint64)
	// Had returns the local durability records.
	Had() []*skep.Had
	// Told delivers a peer's durability records. It is called before the first message of each
	// connection, even if there are no records, and whenever they change.
	Told(id uint64, had []*skep.Had)
	// ReceiveSnapshot starts receiving the snapshot of a MsgSnap, resuming a partial one with the
	// same ID.
	ReceiveSnapshot(m *raftpb.Message, header transport.Header) (Incoming, error)
}

// Incoming is a snapshot being received. It must not be used after Commit, Abort or Close. It may
// also implement Sum() (uint32, bool), returning the CRC-32C of the data received so far.
type Incoming interface {
	// Offset returns the number of bytes already stored.
	Offset() uint64
	// Write appends data.
	Write(p []byte) (int, error)
	// Commit passes the complete snapshot to raft.
	Commit(ctx context.Context) error
	// Abort discards the data.
	Abort()
	// Close keeps the data so that the transfer can resume.
	Close() error
}

// Raft implements api.RaftServer and authenticates senders for Replication. Members is required,
// and Member is required in a cluster with several managers.
type Raft struct {
	api.UnimplementedRaftServer
	// Members lists the raft members.
	Members func() []*api.RaftMember
	// Removed, if set, lists the raft IDs of former members.
	Removed func() []uint64
	// Member receives the messages. If nil, they are rejected.
	Member Member
	// Connected, if set, is called with a manager's build when it opens a message stream. build is
	// nil if the manager predates version 0.2.0.
	Connected func(nodeID string, build *skep.Build)
	// Admit, if set, returns an error if a manager that has connected must be refused. It is asked for every batch.
	Admit func(nodeID string) error
	// Found, if set, is called with the address that a member advertises when it connects.
	Found func(id uint64, addr string)
	// Reached, if set, returns the address at which a member is currently connected, or "". It
	// overrides the recorded address, which may be stale.
	Reached func(id uint64) string
	// Healthy, if set, health-checks a candidate before its vote request is delivered. Docker's
	// managers lack pre-vote, so one that can send but not receive would disrupt the cluster.
	Healthy func(ctx context.Context, candidate *api.RaftMember) error
	// Restore receives a Docker manager's MsgSnap, whose data is an encoded api.Snapshot. If nil,
	// such snapshots are rejected.
	Restore func(ctx context.Context, m *raftpb.Message) error
	// Hashes, if set, receives the state digests of other members.
	Hashes func(from, index uint64, hash []byte)
	// MaxSnapshot limits the size of a Docker manager's snapshot in bytes. The default is 1 GiB.
	MaxSnapshot int
	// Metrics, if set, counts rejected messages.
	Metrics *Metrics

	receiving snapshotSlots
}

// ResolveAddress returns a member's connected address, falling back to its recorded one.
func (s *Raft) ResolveAddress(_ context.Context, r *api.ResolveAddressRequest) (*api.ResolveAddressResponse, error) {
	for _, m := range s.Members() {
		if m.GetRaftId() == r.GetRaftId() {
			addr := m.GetAddr()
			if s.Reached != nil {
				addr = cmp.Or(s.Reached(m.GetRaftId()), addr)
			}
			return &api.ResolveAddressResponse{Addr: addr}, nil
		}
	}
	return nil, model.Errorf(model.NotFound, "raft member %x is unknown or has left: GetNode's manager_status has the current raft IDs", r.GetRaftId())
}

// ProcessRaftMessage receives a message from a Docker manager.
func (s *Raft) ProcessRaftMessage(ctx context.Context, r *api.ProcessRaftMessageRequest) (*api.ProcessRaftMessageResponse, error) {
	if err := s.stepStock(ctx, r.GetMessage()); err != nil {
		return nil, err
	}
	return &api.ProcessRaftMessageResponse{}, nil
}

// StreamRaftMessage receives a message from a Docker manager. Snapshots arrive in chunks.
func (s *Raft) StreamRaftMessage(stream grpc.ClientStreamingServer[api.StreamRaftMessageRequest, api.StreamRaftMessageResponse]) error {
	limit := s.MaxSnapshot
	if limit == 0 {
		limit = defaultMaxSnapshot
	}
	m, err := assemble(limit, func(m *raftpb.Message) error { return s.checkStockMessage(stream.Context(), m) }, func() (*raftpb.Message, error) {
		r, err := stream.Recv()
		return r.GetMessage(), err
	})
	if err == nil {
		err = s.stepStock(stream.Context(), m)
	}
	if err != nil {
		return err
	}
	return stream.SendAndClose(&api.StreamRaftMessageResponse{})
}

// assemble joins chunks from next into one message until io.EOF. It returns nil for an empty
// stream. It calls check on the first chunk before reading more, and rejects data over limit
// bytes.
func assemble(limit int, check func(*raftpb.Message) error, next func() (*raftpb.Message, error)) (*raftpb.Message, error) {
	var whole *raftpb.Message
	for {
		part, err := next()
		switch {
		case errors.Is(err, io.EOF):
			return whole, nil
		case err != nil:
			return nil, err
		case whole == nil:
			if err := check(part); err != nil {
				return nil, err
			}
			if whole = part; whole == nil {
				whole = &raftpb.Message{}
			}
		case whole.GetType() != raftpb.MsgSnap:
			return nil, model.Errorf(model.Invalid, "a message of type %s was split into chunks: only snapshots may be", whole.GetType())
		case part.GetType() != whole.GetType() || part.GetIndex() != whole.GetIndex() || part.GetTerm() != whole.GetTerm() ||
			part.GetFrom() != whole.GetFrom() || part.GetTo() != whole.GetTo() ||
			part.GetSnapshot().GetMetadata().GetIndex() != whole.GetSnapshot().GetMetadata().GetIndex():
			return nil, model.Errorf(model.Invalid, "the parts of a snapshot belong to different messages: %s at %d follows %s at %d",
				part.GetType(), part.GetSnapshot().GetMetadata().GetIndex(), whole.GetType(), whole.GetSnapshot().GetMetadata().GetIndex())
		default:
			data := part.GetSnapshot().GetData()
			if len(data) == 0 {
				continue
			}
			if whole.Snapshot == nil {
				whole.Snapshot = &raftpb.Snapshot{}
			}
			whole.Snapshot.Data = append(whole.Snapshot.Data, data...)
		}
		if n := len(whole.GetSnapshot().GetData()); n > limit {
			return nil, model.Errorf(model.Exhausted, "snapshot from a Docker manager exceeds the limit of %d bytes", limit)
		}
	}
}

// checkStockMessage authenticates m's sender and rejects unsupported snapshots.
func (s *Raft) checkStockMessage(ctx context.Context, m *raftpb.Message) error {
	if m.GetFrom() == 0 && m.GetType() == raftpb.MsgHup { // an empty message, dropped later
		return nil
	}
	if _, err := s.sender(ctx, m.GetFrom()); err != nil {
		return err
	}
	if m.GetType() == raftpb.MsgSnap && s.Restore == nil { // fail before buffering the snapshot
		return errNoStockSnapshots()
	}
	return nil
}

func errNoStockSnapshots() error {
	return model.Errorf(model.Unimplemented, "snapshots from Docker managers are not supported: join a swarm of Skep managers")
}

// stepStock delivers a Docker manager's message. Dropping a message is not an error.
func (s *Raft) stepStock(ctx context.Context, m *raftpb.Message) error {
	if m == nil || m.GetFrom() == 0 && m.GetType() == raftpb.MsgHup {
		return nil
	}
	from, err := s.sender(ctx, m.GetFrom())
	if err != nil {
		return err
	}
	if !s.accept(from, m) {
		return nil
	}
	switch m.GetType() {
	case raftpb.MsgVote:
		if s.Healthy != nil {
			ctx, cancel := context.WithTimeout(ctx, healthWait)
			defer cancel()
			if s.Healthy(ctx, from.RaftMember) != nil {
				s.Metrics.rejected(unreachable)
				return nil
			}
		}
	case raftpb.MsgSnap:
		if s.Restore == nil {
			return errNoStockSnapshots()
		}
		return s.Restore(ctx, m)
	default:
	}
	return s.Member.Step(ctx, m)
}
