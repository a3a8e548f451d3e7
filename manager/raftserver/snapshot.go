package raftserver

import (
	"context"
	"errors"
	"io"
	"sync"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/model"
	"skep/raft/transport"
)

// snapshotSlots tracks incoming snapshots, one per sender.
type snapshotSlots struct {
	mu    sync.Mutex
	slots map[uint64]*slot
}

// slot holds one sender's snapshot transfer. A sender may reconnect before its old stream is seen
// to fail, so a new stream takes over from the old one.
type slot struct {
	sem   chan struct{} // holds one token, which guards the fields below
	owner *transfer
	// Progress of the previous transfer, used to resume the checksum.
	id     string
	offset uint64
	sum    uint32
}

// transfer is the state of one Snapshot stream.
type transfer struct {
	in     Incoming
	offset uint64
	sum    uint32
	summed bool // sum covers all bytes before offset
}

func (r *snapshotSlots) slot(from uint64) *slot {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.slots[from]
	if s == nil {
		if r.slots == nil {
			r.slots = map[uint64]*slot{}
		}
		s = &slot{sem: make(chan struct{}, 1)}
		s.sem <- struct{}{}
		r.slots[from] = s
	}
	return s
}

// begin starts a transfer, displacing the slot's current owner.
func (s *slot) begin(ctx context.Context, member Member, m *raftpb.Message, header transport.Header) (*transfer, error) {
	select {
	case <-s.sem:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer s.release()
	if err := s.close(); err != nil {
		return nil, err
	}
	in, err := member.ReceiveSnapshot(m, header)
	if err != nil {
		return nil, err
	}
	r := &transfer{in: in, offset: in.Offset()}
	switch known, ok := in.(interface{ Sum() (uint32, bool) }); {
	case r.offset == 0:
		r.summed = true
	case s.id == header.ID && s.offset == r.offset:
		r.sum, r.summed = s.sum, true
	case ok:
		r.sum, r.summed = known.Sum()
	}
	s.owner, s.id = r, header.ID
	return r, nil
}

func (s *slot) release() { s.sem <- struct{}{} }

// close detaches the owner and keeps its data for resumption.
func (s *slot) close() error {
	r := s.owner
	if r == nil {
		return nil
	}
	s.owner = nil
	s.offset, s.sum = r.offset, r.sum
	if !r.summed {
		s.id = ""
	}
	return r.in.Close()
}

// use calls f while r owns the slot.
func (s *slot) use(r *transfer, f func() error) error {
	<-s.sem
	defer s.release()
	if s.owner != r {
		return status.Error(codes.Aborted, "snapshot transfer superseded by another stream")
	}
	return f()
}

// Snapshot receives a snapshot, resuming an earlier transfer with the same ID.
func (s *Replication) Snapshot(stream grpc.BidiStreamingServer[skep.SnapshotRequest, skep.SnapshotResponse]) error {
	request, err := stream.Recv()
	if err != nil {
		return err
	}
	header := request.GetHeader()
	m := header.GetMessage()
	if m.GetType() != raftpb.MsgSnap || m.GetSnapshot().GetMetadata().GetIndex() == 0 || header.GetId() == "" {
		return model.Errorf(model.Invalid, "invalid snapshot header: an ID and a MsgSnap with snapshot metadata are required")
	}
	from, err := s.Raft.sender(stream.Context(), m.GetFrom())
	if err != nil {
		return err
	}
	if !s.Raft.accept(from, m) {
		return model.Errorf(model.Precondition, "this manager is raft member %x and not %x: ask another manager for the address", s.Raft.Member.ID(), m.GetTo())
	}
	slot := s.Raft.receiving.slot(m.GetFrom())
	r, err := slot.begin(stream.Context(), s.Raft.Member, m, transport.Header{
		ID: header.GetId(), Size: header.GetSize(), Members: header.GetMembers(), Removed: header.GetRemoved(),
	})
	if err != nil {
		return err
	}
	err = s.receive(stream, m.GetFrom(), slot, r)
	return errors.Join(err, s.suspend(slot, r))
}

// suspend closes r, keeping its data, if it still owns the slot.
func (s *Replication) suspend(slot *slot, r *transfer) error {
	<-slot.sem
	defer slot.release()
	if slot.owner != r {
		return nil
	}
	return slot.close()
}

// receive reads chunks until the end marker.
func (s *Replication) receive(stream grpc.BidiStreamingServer[skep.SnapshotRequest, skep.SnapshotResponse], from uint64, slot *slot, r *transfer) error {
	for resp := (&skep.SnapshotResponse{Offset: r.offset}); ; {
		if err := stream.Send(resp); err != nil {
			return err
		}
		if resp.GetDone() {
			return nil
		}
		request, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return model.Errorf(model.Invalid, "snapshot stream closed before the end marker")
		}
		if err != nil {
			return err
		}
		if _, err := s.Raft.sender(stream.Context(), from); err != nil {
			return err
		}
		err = slot.use(r, func() error {
			switch part := request.GetPart().(type) {
			case *skep.SnapshotRequest_Chunk:
				err = s.chunk(r, part.Chunk)
			case *skep.SnapshotRequest_End:
				err = s.end(stream.Context(), slot, r, part.End)
			default:
				err = model.Errorf(model.Invalid, "expected a snapshot chunk or end marker")
			}
			return err
		})
		if err != nil {
			return err
		}
		resp = &skep.SnapshotResponse{Offset: r.offset, Done: request.GetEnd() != nil}
	}
}

// chunk verifies and stores a chunk.
func (s *Replication) chunk(r *transfer, c *skep.SnapshotChunk) error {
	switch data := c.GetData(); {
	case c.GetOffset() != r.offset:
		return model.Errorf(model.Invalid, "snapshot chunk begins at %d, want %d", c.GetOffset(), r.offset)
	case len(data) == 0 || len(data) > transport.MaxChunk:
		return model.Errorf(model.Invalid, "snapshot chunk has %d bytes, want 1 to %d", len(data), transport.MaxChunk)
	case transport.Sum(0, data) != c.GetCrc():
		s.Raft.Metrics.rejected(damaged)
		return status.Errorf(codes.DataLoss, "snapshot chunk at %d has a bad checksum: send it again", r.offset)
	}
	n, err := r.in.Write(c.GetData())
	if err != nil {
		return err
	}
	r.offset += uint64(n)
	r.sum = transport.Sum(r.sum, c.GetData()[:n])
	return nil
}

// end verifies the snapshot's size and checksum and passes it to raft.
func (s *Replication) end(ctx context.Context, slot *slot, r *transfer, end *skep.SnapshotEnd) error {
	slot.owner, slot.id = nil, ""
	if end.GetSize() != r.offset || r.summed && end.GetCrc() != r.sum {
		s.Raft.Metrics.rejected(damaged)
		r.in.Abort()
		return status.Errorf(codes.DataLoss, "corrupt snapshot: got %d bytes and checksum %08x, want %d and %08x: send it again", r.offset, r.sum, end.GetSize(), end.GetCrc())
	}
	return r.in.Commit(ctx)
}
