package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
)

const (
	// chunkBytes keeps a message within gRPC's 32 KiB pooled buffers. The next pool size is
	// 1 MiB.
	chunkBytes = 32<<10 - 256
	// chunkTimeout bounds the wait for an acknowledgement and allows for the receiver's
	// periodic syncs. commitTimeout bounds the wait for the final confirmation.
	chunkTimeout, commitTimeout = 10 * time.Second, time.Minute
	// maxStalledAttempts is the number of attempts without progress after which the
	// snapshot is reported as failed. Raft then requests it again.
	maxStalledAttempts = 20
)

// snapshots holds the current and the next MsgSnap for one member.
type snapshots struct {
	mu      sync.Mutex
	next    *raftpb.Message
	current *raftpb.Message
	index   uint64 // index of the snapshot being sent
	stop    context.CancelCauseFunc
	arrived chan struct{} // signaled when next is set
}

func newSnapshots() *snapshots { return &snapshots{arrived: make(chan struct{}, 1)} }

var (
	errSuperseded = errors.New("superseded by another snapshot")
	errOutdated   = errors.New("a newer term has started")
)

// offer schedules m, unless the transfer in progress already satisfies it.
func (s *snapshots) offer(m *raftpb.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != nil && s.current.GetTerm() == m.GetTerm() && s.index >= m.GetSnapshot().GetMetadata().GetIndex() {
		return
	}
	s.next = m
	if s.stop != nil {
		s.stop(errSuperseded)
	}
	select {
	case s.arrived <- struct{}{}:
	default:
	}
}

// cancelStale cancels snapshots from terms before m's.
func (s *snapshots) cancelStale(m *raftpb.Message) {
	if t := m.GetType(); t == raftpb.MsgPreVote || t == raftpb.MsgPreVoteResp {
		return // PreVote carries a future term
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next != nil && s.next.GetTerm() < m.GetTerm() {
		s.next = nil
	}
	if s.current != nil && s.current.GetTerm() < m.GetTerm() {
		s.current = nil
		if s.stop != nil {
			s.stop(errOutdated)
		}
	}
}

// take returns the message to send, or nil, and registers stop to cancel the attempt.
func (s *snapshots) take(stop context.CancelCauseFunc) *raftpb.Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next != nil {
		s.current, s.next = s.next, nil
	}
	s.stop = stop
	return s.current
}

func (s *snapshots) setIndex(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index = index
}

// done clears the current transfer.
func (s *snapshots) done() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current, s.stop, s.index = nil, nil, 0
}

// runSnapshots sends snapshots until ctx is done.
func (p *member) runSnapshots(ctx context.Context) {
	for {
		select {
		case <-p.snapshots.arrived:
		case <-ctx.Done():
			return
		}
		began := time.Now()
		index, err := p.sendSnapshot(ctx)
		p.snapshots.done()
		switch {
		case ctx.Err() != nil:
			return
		case errors.Is(err, errOutdated):
			continue // raft no longer expects a report
		case err != nil:
			p.t.cfg.Log.Warn("failed to send a snapshot to a manager; will retry", "node.id", p.nodeID, "raft.index", index, "error", err)
			if isRemoved(err) {
				p.t.cfg.Host.Removed()
			}
		default:
			p.t.cfg.Log.Info("sent a snapshot to a manager", "node.id", p.nodeID, "raft.index", index, "took", time.Since(began))
		}
		p.t.cfg.Host.ReportSnapshot(p.id, err == nil)
	}
}

// sendSnapshot sends the pending snapshot, with retries. It returns the index of the
// last snapshot attempted.
func (p *member) sendSnapshot(ctx context.Context) (index uint64, err error) {
	var out *outgoing
	defer func() {
		if out != nil {
			_ = out.State.Close() // read-only
		}
	}()
	retry, stalled := newBackoff(minRetry, maxRetry), 0
	for {
		attempt, stop := context.WithCancelCause(ctx)
		m := p.snapshots.take(stop)
		if m == nil {
			stop(nil)
			return index, errOutdated
		}
		if out == nil || index < m.GetSnapshot().GetMetadata().GetIndex() {
			if out != nil {
				_ = out.State.Close()
			}
			if out, err = p.openSnapshot(m); err != nil {
				stop(nil)
				return index, err
			}
			index = out.Meta.GetIndex()
		}
		p.snapshots.setIndex(index)
		before := out.acked
		err = p.trySnapshot(attempt, stop, m, out)
		cause := context.Cause(attempt)
		stop(nil)
		switch {
		case err == nil, isRemoved(err):
			return index, err
		case ctx.Err() != nil:
			return index, ctx.Err()
		case errors.Is(cause, errSuperseded), errors.Is(cause, errOutdated):
			continue
		case cause != nil:
			err = cause // more specific than gRPC's cancellation error
		}
		p.t.cfg.Log.Debug("snapshot transfer interrupted", "node.id", p.nodeID, "raft.index", index, "offset", out.acked, "error", err)
		if out.acked > before {
			retry.Reset()
			stalled = 0
		} else if stalled++; stalled == maxStalledAttempts {
			return index, err
		}
		if err := retry.Wait(ctx); err != nil {
			return index, err
		}
	}
}

// outgoing is a snapshot that is being sent.
type outgoing struct {
	*Outgoing
	sums  []uint32 // sums[i] is the CRC of the first i*sumEvery bytes
	acked uint64   // highest acknowledged offset
}

func (p *member) openSnapshot(m *raftpb.Message) (*outgoing, error) {
	index := m.GetSnapshot().GetMetadata().GetIndex()
	out, err := p.t.cfg.Host.OpenSnapshot(p.id, index)
	if err != nil {
		return nil, fmt.Errorf("open the snapshot at %d: %w", index, err)
	}
	return &outgoing{Outgoing: out, sums: []uint32{0}}, nil
}

// sumEvery is the distance in bytes between CRC checkpoints.
const sumEvery = 32 * chunkBytes

// seek positions State at offset and returns the CRC of the preceding bytes.
func (o *outgoing) seek(offset uint64) (uint32, error) {
	i := min(offset/sumEvery, uint64(len(o.sums)-1))
	at, sum := i*sumEvery, o.sums[i]
	if _, err := o.State.Seek(int64(at), io.SeekStart); err != nil {
		return 0, fmt.Errorf("read the snapshot: %w", err)
	}
	buf := make([]byte, chunkBytes)
	for at < offset {
		piece := buf[:min(chunkBytes, offset-at)]
		if _, err := io.ReadFull(o.State, piece); err != nil {
			return 0, fmt.Errorf("read the snapshot up to resume offset %d: %w", offset, err)
		}
		at, sum = at+uint64(len(piece)), Sum(sum, piece)
		o.checkpoint(at, sum)
	}
	return sum, nil
}

// checkpoint saves the running CRC if offset is the next checkpoint.
func (o *outgoing) checkpoint(offset uint64, sum uint32) {
	if offset == uint64(len(o.sums))*sumEvery {
		o.sums = append(o.sums, sum)
	}
}

// trySnapshot makes one attempt on a dedicated connection, starting at the offset that
// the receiver requests.
func (p *member) trySnapshot(ctx context.Context, stop context.CancelCauseFunc, m *raftpb.Message, out *outgoing) error {
	addr := *p.addr.Load()
	if l := p.link.Load(); l != nil {
		addr = l.addr
	}
	conn, err := p.t.cfg.Dial(addr)
	if err != nil {
		return fmt.Errorf("dial %s: %w", addr, err)
	}
	defer func() { _ = conn.Close() }()
	m = proto.CloneOf(m)
	m.Snapshot = &raftpb.Snapshot{Metadata: out.Meta}
	deadline := time.AfterFunc(chunkTimeout, func() { stop(errors.New("timed out waiting for a snapshot acknowledgement")) })
	defer deadline.Stop()
	stream, err := skep.NewReplicationClient(conn).Snapshot(ctx)
	if err != nil {
		return err
	}
	if err := p.t.verifyPeer(stream.Context(), p.nodeID, addr); err != nil {
		return err
	}
	header := &skep.SnapshotHeader{Id: out.ID, Size: out.Size, Message: m, Members: out.Members, Removed: out.Removed}
	if err := stream.Send(&skep.SnapshotRequest{Part: &skep.SnapshotRequest_Header{Header: header}}); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	first, err := stream.Recv()
	if status.Code(err) == codes.Unimplemented {
		deadline.Stop()
		return p.sendStockSnapshot(ctx, conn, addr, m)
	}
	if err != nil {
		return err
	}
	if first.GetOffset() > 0 {
		p.t.metrics.resumed.Inc()
	}
	out.acked = max(out.acked, first.GetOffset())
	s := snapshotSender{
		stream: stream, out: out, deadline: deadline, metrics: p.t.metrics,
		flow: flow{size: firstWindow * chunkBytes, acked: first.GetOffset(), moved: make(chan struct{}, 1)},
	}
	return s.run(ctx, first.GetOffset())
}

// snapshotSender is one attempt to send a snapshot.
type snapshotSender struct {
	stream   grpc.BidiStreamingClient[skep.SnapshotRequest, skep.SnapshotResponse]
	out      *outgoing
	deadline *time.Timer
	metrics  *metrics
	flow     flow
}

func (s *snapshotSender) run(ctx context.Context, offset uint64) error {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		defer cancel()
		ended <- s.receive()
	}()
	err := s.send(ctx, offset)
	if err != nil && !errors.Is(err, io.EOF) && ctx.Err() == nil {
		cancel()
		_ = s.stream.CloseSend() // the receiver keeps the partial snapshot
	}
	if recvErr := <-ended; recvErr != nil || err == nil || errors.Is(err, io.EOF) || errors.Is(err, context.Canceled) {
		return recvErr
	}
	return err
}

// send sends the chunks from offset, followed by SnapshotEnd.
func (s *snapshotSender) send(ctx context.Context, offset uint64) error {
	sum, err := s.out.seek(offset)
	if err != nil {
		return err
	}
	buf := make([]byte, chunkBytes)
	for {
		piece := buf[:chunkBytes-offset%chunkBytes] // stay aligned with the checkpoints
		n, err := io.ReadFull(s.out.State, piece)
		end := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		if err != nil && !end {
			return fmt.Errorf("read the snapshot: %w", err)
		}
		if piece = piece[:n]; n > 0 {
			if err := s.flow.wait(ctx, offset); err != nil {
				return err
			}
			chunk := &skep.SnapshotChunk{Offset: offset, Data: piece, Crc: Sum(0, piece)}
			offset, sum = offset+uint64(n), Sum(sum, piece)
			s.out.checkpoint(offset, sum)
			s.flow.sent(offset)
			if err := s.stream.Send(&skep.SnapshotRequest{Part: &skep.SnapshotRequest_Chunk{Chunk: chunk}}); err != nil {
				return err
			}
			s.metrics.snapshot.Add(float64(n))
		}
		if end {
			end := &skep.SnapshotEnd{Size: offset, Crc: sum}
			s.flow.end()
			s.deadline.Reset(commitTimeout)
			return s.stream.Send(&skep.SnapshotRequest{Part: &skep.SnapshotRequest_End{End: end}})
		}
	}
}

// receive processes acknowledgements. It returns nil when the receiver confirms the
// snapshot.
func (s *snapshotSender) receive() error {
	for {
		r, err := s.stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return errors.New("the receiver closed the stream without confirming the snapshot")
		case err != nil:
			return err
		case r.GetDone():
			return nil
		}
		s.out.acked = max(s.out.acked, r.GetOffset())
		if s.flow.ack(r.GetOffset()) {
			s.deadline.Reset(commitTimeout)
		} else {
			s.deadline.Reset(chunkTimeout)
		}
	}
}
