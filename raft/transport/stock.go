package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"skep/api"
)

const (
	// stockTimeout is how long a stock manager may take to accept a frame, or to answer.
	stockTimeout = 2 * time.Second
	// stockFrame is the snapshot data per frame. It keeps the message under 4 MiB.
	stockFrame = 4<<20 - 64<<10
)

// serveStock sends queued messages to a stock manager, one RPC each, until the
// connection breaks or ctx is done.
func (p *member) serveStock(ctx context.Context, l *link) error {
	for {
		if addr := *p.addr.Load(); addr != l.addr && addr != l.recorded {
			return errMoved
		}
		request, _ := p.batch()
		for _, m := range request.GetMessages() {
			if err := p.sendStock(ctx, l, m); err != nil {
				return err
			}
			p.t.metrics.sent.Inc()
		}
		if request != nil {
			continue
		}
		select {
		case <-p.queue.wake:
		case <-p.moved:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// sendStock sends one message to a stock manager and waits for the response.
func (p *member) sendStock(ctx context.Context, l *link, m *raftpb.Message) error {
	err := p.stream(ctx, l, m, nil)
	if status.Code(err) != codes.Unimplemented {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, stockTimeout)
	defer cancel()
	_, err = api.NewRaftClient(l.conn).ProcessRaftMessage(ctx, &api.ProcessRaftMessageRequest{Message: m})
	return err
}

// stream sends m with StreamRaftMessage. A snapshot is split into frames that each
// repeat m.
func (p *member) stream(ctx context.Context, l *link, m *raftpb.Message, state io.Reader) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	late := func() { cancel(fmt.Errorf("the peer did not accept the message within %s", stockTimeout)) }
	timer := time.AfterFunc(stockTimeout, late)
	defer timer.Stop()
	err := func() error {
		stream, err := api.NewRaftClient(l.conn).StreamRaftMessage(ctx)
		if err != nil {
			return err
		}
		// gRPC may have reconnected to a different peer.
		if err := p.t.verifyPeer(stream.Context(), p.nodeID, l.addr); err != nil {
			return err
		}
		err = frames(m, state, func(frame *raftpb.Message) error {
			timer.Reset(stockTimeout)
			return stream.Send(&api.StreamRaftMessageRequest{Message: frame})
		})
		if err != nil && !errors.Is(err, io.EOF) { // on EOF, CloseAndRecv returns the real error
			return err
		}
		timer.Reset(stockTimeout)
		_, err = stream.CloseAndRecv()
		return err
	}()
	if cause := context.Cause(ctx); err != nil && cause != nil && status.Code(err) == codes.Canceled {
		return cause
	}
	return err
}

// frames calls send for each frame of m.
func frames(m *raftpb.Message, state io.Reader, send func(*raftpb.Message) error) error {
	if state == nil {
		return send(m)
	}
	buf := make([]byte, stockFrame)
	for first := true; ; first = false {
		n, err := io.ReadFull(state, buf)
		end := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		if err != nil && !end {
			return fmt.Errorf("read the snapshot for a Docker manager: %w", err)
		}
		if n > 0 || first {
			frame := proto.CloneOf(m)
			frame.Snapshot.Data = buf[:n]
			if err := send(frame); err != nil {
				return err
			}
		}
		if end {
			return nil
		}
	}
}

func (p *member) sendStockSnapshot(ctx context.Context, conn *grpc.ClientConn, addr string, m *raftpb.Message) error {
	if p.t.cfg.StockSnapshot == nil {
		return errors.New("sending snapshots to a Docker manager is not supported")
	}
	state, err := p.t.cfg.StockSnapshot(m.GetSnapshot().GetMetadata().GetIndex())
	if err != nil {
		return fmt.Errorf("create a snapshot for a Docker manager: %w", err)
	}
	return errors.Join(p.stream(ctx, &link{conn: conn, addr: addr}, m, state), state.Close())
}
