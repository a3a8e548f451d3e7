package raftserver

import (
	"context"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"

	"skep/api/skep"
	"skep/model"
	"skep/rpc"
)

// Replication implements skep.ReplicationServer.
type Replication struct {
	skep.UnimplementedReplicationServer
	// Raft authenticates senders and receives their messages. Required.
	Raft *Raft
}

// Messages receives batches until the stream closes. A batch is acknowledged once its messages
// are queued.
func (s *Replication) Messages(stream grpc.BidiStreamingServer[skep.MessagesRequest, skep.MessagesResponse]) error {
	r, err := stream.Recv()
	if err != nil {
		return err
	}
	hello := r.GetHello()
	if hello == nil { // joining managers rely on this error code to recognize Skep
		return model.Errorf(model.Invalid, "hello is missing from the first message of the stream")
	}
	from, err := s.Raft.sender(stream.Context(), hello.GetFrom())
	if err != nil {
		return err
	}
	s.reportAddress(stream.Context(), from, hello.GetAddr())
	if id := s.Raft.Member.ID(); hello.GetTo() != id {
		s.Raft.Metrics.rejected(misdirected)
		return model.Errorf(model.Precondition, "this manager is raft member %x and not %x: ask another manager for the address", id, hello.GetTo())
	}
	if s.Raft.Connected != nil {
		s.Raft.Connected(from.GetNodeId(), hello.GetBuild())
	}
	if err := s.admit(from); err != nil {
		return err
	}
	if err := stream.Send(&skep.MessagesResponse{Had: s.Raft.Member.Had()}); err != nil {
		return err
	}
	s.Raft.Member.ReportReachable(hello.GetFrom())
	for {
		if err := s.handleBatch(stream, hello.GetFrom(), r); err != nil {
			return err
		}
		if r, err = stream.Recv(); err != nil {
			return err
		}
	}
}

func (s *Replication) admit(from sender) error {
	if s.Raft.Admit == nil {
		return nil
	}
	return s.Raft.Admit(from.GetNodeId())
}

// reportAddress passes on a member's advertised address. The address is unverified; the transport
// checks the certificate when it connects there.
func (s *Replication) reportAddress(ctx context.Context, from sender, addr string) {
	if s.Raft.Found == nil || !from.known || addr == "" {
		return
	}
	if addr, err := resolve(addr, rpc.Caller(ctx).Addr); err == nil {
		s.Raft.Found(from.GetRaftId(), addr)
	}
}

func (s *Replication) handleBatch(stream grpc.BidiStreamingServer[skep.MessagesRequest, skep.MessagesResponse], id uint64, r *skep.MessagesRequest) error {
	from, err := s.Raft.sender(stream.Context(), id)
	if err != nil {
		return err
	}
	if err := s.admit(from); err != nil {
		return err
	}
	if r.GetHello() != nil || len(r.GetHad()) > 0 { // before any message
		s.Raft.Member.Told(id, r.GetHad())
	}
	for _, m := range r.GetMessages() {
		if m.GetFrom() != id {
			s.Raft.Metrics.rejected(mismatch)
			continue
		}
		if m.GetType() == raftpb.MsgSnap { // snapshots use the Snapshot RPC
			s.Raft.Metrics.rejected(unexpected)
			continue
		}
		if !s.Raft.accept(from, m) {
			continue
		}
		if err := s.Raft.Member.Step(stream.Context(), m); err != nil {
			return err
		}
	}
	s.reportHashes(from, r.GetHashes())
	if r.GetAck() == 0 {
		return nil
	}
	return stream.Send(&skep.MessagesResponse{Ack: r.GetAck()})
}

// reportHashes passes on state digests, ignoring those from unknown members.
func (s *Replication) reportHashes(from sender, hashes []*skep.StateHash) {
	if s.Raft.Hashes == nil || !from.known {
		return
	}
	for _, h := range hashes {
		s.Raft.Hashes(from.GetRaftId(), h.GetIndex(), h.GetHash())
	}
}
