package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/model"
)

// link is a connection to a member.
type link struct {
	conn *grpc.ClientConn
	// addr is the address dialed. recorded is the membership's address at that time.
	addr, recorded string
	// stock is set if the peer is a stock manager, in which case stream is nil.
	stock  bool
	stream grpc.BidiStreamingClient[skep.MessagesRequest, skep.MessagesResponse]
	had    []*skep.Had // watermarks from the peer's first response
	cancel context.CancelCauseFunc
	cause  func() error
}

func (l *link) close() {
	l.cancel(context.Canceled)
	_ = l.conn.Close()
}

// explain replaces gRPC's generic cancellation error with its cause.
func (l *link) explain(err error) error {
	if cause := l.cause(); cause != nil {
		return cause
	}
	return err
}

// open connects to a member, verifies its identity and detects its protocol. cancel
// must cancel ctx, which closes the link.
func (t *Transport) open(ctx context.Context, cancel context.CancelCauseFunc, to *member, addr string) (_ *link, err error) {
	if err := t.cfg.Admit(to.nodeID); err != nil {
		return nil, err
	}
	conn, err := t.cfg.Dial(addr)
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", addr, err)
	}
	l := &link{conn: conn, addr: addr, cancel: cancel, cause: func() error { return context.Cause(ctx) }}
	timer := time.AfterFunc(connectTimeout, func() { cancel(fmt.Errorf("%s did not answer within %s", addr, connectTimeout)) })
	defer timer.Stop()
	defer func() {
		if err != nil {
			err = l.explain(err)
			l.close()
		}
	}()
	if l.stream, err = skep.NewReplicationClient(conn).Messages(ctx); err != nil {
		return nil, err
	}
	if err := t.verifyPeer(l.stream.Context(), to.nodeID, addr); err != nil {
		return nil, err
	}
	hello := &skep.MessagesRequest{Hello: &skep.Hello{From: t.cfg.Self, To: to.id, Addr: t.cfg.Addr, Build: t.cfg.Build}, Had: t.cfg.Host.Had()}
	if err := l.stream.Send(hello); err != nil && !errors.Is(err, io.EOF) { // on EOF, Recv returns the real error
		return nil, err
	}
	answer, err := l.stream.Recv()
	l.had = answer.GetHad()
	if status.Code(err) == codes.Unimplemented {
		l.stock, l.stream, err = true, nil, nil
	}
	return l, err
}

// verifyPeer checks that the stream's peer is nodeID. If it is a different member, addr
// becomes a hint for that member.
func (t *Transport) verifyPeer(ctx context.Context, nodeID, addr string) error {
	other := ""
	if p, ok := peer.FromContext(ctx); ok {
		other = t.cfg.NodeID(p.AuthInfo)
	}
	if other != nodeID {
		t.metrics.wrongPeer.Inc()
		t.foundNode(other, addr)
		return model.Errorf(model.Denied, "the peer at %s is node %q, expected node %s; asking the other managers for the correct address", addr, other, nodeID)
	}
	return nil
}
