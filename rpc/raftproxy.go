package rpc

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/model"
)

// retryPause is the delay before a request is forwarded to the same leader again.
const retryPause = 50 * time.Millisecond

// formerLeaderTimeout is how long a replaced leader has to show that it is still running.
const formerLeaderTimeout = 500 * time.Millisecond

// errServeLocally means that this manager became the leader before the request had any
// effect, and should handle it.
var errServeLocally = errors.New("this manager is now the leader")

// errLeaderChanged cancels a call to a former leader.
var errLeaderChanged = errors.New("the leader changed")

// leaderCall is an outgoing call to the leader. The caller of open must call end.
type leaderCall struct {
	grpc.ClientStream
	conn    grpc.ClientConnInterface
	ctx     context.Context
	cancel  context.CancelCauseFunc
	state   atomic.Int32
	watcher sync.WaitGroup
}

// States of a leaderCall. It moves from opening to exactly one of the others.
const (
	opening int32 = iota
	opened
	replaced
)

func newLeaderCall(ctx context.Context) *leaderCall {
	p := &leaderCall{}
	p.ctx, p.cancel = context.WithCancelCause(ctx)
	return p
}

// end cancels the call and waits for its watcher.
func (c *leaderCall) end() {
	c.cancel(nil)
	c.watcher.Wait()
}

// cancelOnLeaderChange cancels p when leader is replaced: immediately if p is still
// opening, otherwise after the delay that after returns. A connection to a dead host would
// take much longer to fail.
func (s *server) cancelOnLeaderChange(p *leaderCall, leader LeaderInfo, after func(*leaderCall) time.Duration) {
	for {
		now, changed := s.cfg.Leadership.Leader()
		if now != leader && now != (LeaderInfo{}) {
			break
		}
		select {
		case <-changed:
		case <-p.ctx.Done():
			return
		}
	}
	if !p.state.CompareAndSwap(opening, replaced) {
		timer := time.NewTimer(after(p))
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-p.ctx.Done():
			return
		}
	}
	p.cancel(errLeaderChanged)
}

// handoverGrace returns how long to keep waiting for a unary call after a leader change. A manager
// that transferred leadership will still respond, but a frozen or partitioned one will not. Any
// reply to a health check, even an error, tells them apart.
func (c *leaderCall) handoverGrace() time.Duration {
	ctx, cancel := context.WithTimeout(metadata.NewOutgoingContext(c.ctx, nil), formerLeaderTimeout)
	defer cancel()
	if _, err := api.NewHealthClient(c.conn).Check(ctx, &api.HealthCheckRequest{}); status.Code(err) == codes.DeadlineExceeded {
		return 0
	}
	return LeaderWait
}

// failed converts a cancellation caused by a leader change to Unavailable.
func (c *leaderCall) failed(err error) error {
	if err != nil && status.Code(err) == codes.Canceled && errors.Is(context.Cause(c.ctx), errLeaderChanged) {
		return status.Error(codes.Unavailable, errLeaderChanged.Error())
	}
	return err
}

// open starts a call to the leader. Nothing has been sent at this point, so it retries
// until f.until, following leader changes. It returns errServeLocally if this manager
// becomes the leader. See cancelOnLeaderChange for after.
func (s *server) open(ctx context.Context, f *forward, m *method, after func(*leaderCall) time.Duration) (*leaderCall, error) {
	desc := &grpc.StreamDesc{StreamName: m.name, ServerStreams: m.serverStreams, ClientStreams: m.clientStreams}
	for {
		if now, changed := s.cfg.Leadership.Leader(); now != (LeaderInfo{}) { // f may be stale after queueing
			f.leader, f.changed = now, changed
		}
		if f.leader.Self {
			return nil, errServeLocally
		}
		conn, err := s.cfg.Leadership.Connect(f.leader)
		if err == nil {
			p := newLeaderCall(s.outgoing(ctx, f.caller))
			p.conn = conn
			p.watcher.Go(func() { s.cancelOnLeaderChange(p, f.leader, after) })
			p.ClientStream, err = conn.NewStream(p.ctx, desc, m.full, grpc.ForceCodecV2(s.codec))
			if !p.state.CompareAndSwap(opening, opened) {
				err = status.Error(codes.Unavailable, errLeaderChanged.Error())
			}
			if err == nil {
				return p, nil
			}
			p.end()
		}
		if status.Code(err) != codes.Unavailable && status.Code(err) != codes.Unknown || !s.waitToRetry(ctx, f) {
			return nil, s.unreachableError(f, err)
		}
	}
}

// waitToRetry pauses, refreshes f.leader and reports whether to retry. The new leader may
// be this manager.
func (s *server) waitToRetry(ctx context.Context, f *forward) bool {
	timer := time.NewTimer(retryPause)
	defer timer.Stop()
	select {
	case <-f.changed:
	case <-timer.C:
	case <-ctx.Done():
		return false
	}
	if time.Now().After(f.until) {
		return false
	}
	leader, err := s.awaitLeader(ctx, f.until)
	if err != nil {
		return false
	}
	f.leader = leader
	_, f.changed = s.cfg.Leadership.Leader()
	return true
}

func (s *server) unreachableError(f *forward, err error) error {
	if code := status.Code(err); code == codes.Canceled || code == codes.DeadlineExceeded {
		return err
	}
	return model.Errorf(model.Unavailable, "the leader, manager %s at %s, cannot be reached from this manager: nothing was done; try again: %s",
		f.leader.NodeID, f.leader.Addr, status.Convert(err).Message())
}

// forwardUnary returns the leader's response, or errServeLocally.
func (s *server) forwardUnary(ctx context.Context, f *forward, m *method, req any) (any, error) {
	for {
		resp := &frame{}
		err := s.invoke(ctx, f, m, req, resp)
		switch {
		case err == nil:
			return resp, nil
		case errors.Is(err, errServeLocally):
			return nil, err
		case safeToRetry(err) && s.waitToRetry(ctx, f):
			continue
		case isTransportError(err) && m.writes():
			return nil, model.Errorf(model.Unknown, "outcome unknown: the connection to the leader at %s was lost after the request was sent; check whether it was applied before retrying", f.leader.Addr)
		}
		return nil, s.forwardError(f, err)
	}
}

// invoke makes a single unary call to the leader.
func (s *server) invoke(ctx context.Context, f *forward, m *method, req, resp any) error {
	call, err := s.open(ctx, f, m, (*leaderCall).handoverGrace)
	if err != nil {
		return err
	}
	defer call.end()
	if err := send(call, req); err != nil {
		return call.failed(err)
	}
	if err := call.RecvMsg(resp); err != nil {
		return call.failed(err)
	}
	header, _ := call.Header() // cannot fail once a response has arrived
	_ = grpc.SetHeader(ctx, header)
	_ = grpc.SetTrailer(ctx, call.Trailer())
	return nil
}

// safeToRetry reports whether the request had no effect and may succeed soon: the error
// suggests a short retry delay, or comes from a manager that is not the leader.
func safeToRetry(err error) bool {
	if isNotLeader(err) {
		return true
	}
	delay, advised := model.RetryAfter(err)
	return advised && delay < LeaderWait
}

// isTransportError reports whether err came from the connection, not from the leader.
func isTransportError(err error) bool {
	_, advised := model.RetryAfter(err)
	return status.Code(err) == codes.Unavailable && !advised
}

// writes reports whether m may be a write that is unsafe to repeat blindly. Clients repeat a request
// that failed as Unavailable, so every method counts as one unless its name or its service is listed here.
func (m *method) writes() bool {
	for _, verb := range []string{"Get", "List", "Plan"} {
		if strings.HasPrefix(m.name, verb) {
			return false
		}
	}
	switch m.service {
	case api.CA_ServiceDesc.ServiceName, api.NodeCA_ServiceDesc.ServiceName, api.Dispatcher_ServiceDesc.ServiceName,
		skep.Insight_ServiceDesc.ServiceName, skep.NodeLink_ServiceDesc.ServiceName,
		skep.Pairing_ServiceDesc.ServiceName, skep.Recovery_ServiceDesc.ServiceName,
		skep.StackHistory_ServiceDesc.ServiceName, skep.Deploys_ServiceDesc.ServiceName, skep.Images_ServiceDesc.ServiceName:
		return false
	}
	return true
}

// forwardStream relays a stream to the leader until either side closes it. If it returns
// errServeLocally, f.read holds any request already received.
func (s *server) forwardStream(ss grpc.ServerStream, f *forward, m *method) error {
	ctx, cancel := context.WithCancel(ss.Context())
	defer cancel()
	if !m.clientStreams {
		f.read = &frame{}
		if err := ss.RecvMsg(f.read); err != nil {
			return err
		}
	}
	s.forwarding.Add(1)
	defer s.forwarding.Add(-1)
	cancelDelay := func(*leaderCall) time.Duration {
		if f.queued != nil && !f.queued.released() {
			return 0 // free the session slot: the old leader will not respond
		}
		return Spread(f.caller.NodeID, int(s.forwarding.Load()))
	}
	for {
		call, err := s.open(ctx, f, m, cancelDelay)
		if err != nil {
			return err
		}
		responded, err := s.relay(ss, f, m, call, cancel)
		call.end()
		if !responded && f.read != nil && safeToRetry(err) && s.waitToRetry(ctx, f) {
			continue
		}
		return s.forwardError(f, err)
	}
}

// relay copies messages between ss and call, and reports whether it sent anything to the
// client.
func (s *server) relay(ss grpc.ServerStream, f *forward, m *method, call *leaderCall, cancel context.CancelFunc) (responded bool, _ error) {
	if f.read == nil {
		// This goroutine exits when the client half-closes or just after the handler returns. The
		// handler cannot wait for it: RecvMsg can only be interrupted by canceling the stream, and
		// the client would then see Canceled instead of the response.
		go relayRequests(ss, call, cancel)
	} else if err := send(call, f.read); err != nil {
		return false, call.failed(err)
	}
	header, err := call.Header()
	if err == nil && len(header) > 0 {
		responded = true
		err = ss.SendHeader(header) // the first message may take a long time
	}
	if err != nil {
		return responded, call.failed(err)
	}
	for {
		resp := &frame{}
		if err := call.RecvMsg(resp); err != nil {
			ss.SetTrailer(call.Trailer())
			if errors.Is(err, io.EOF) {
				return true, nil
			}
			return responded, call.failed(err)
		}
		responded = true
		if err := ss.SendMsg(resp); err != nil {
			return true, err
		}
		if !m.serverStreams {
			ss.SetTrailer(call.Trailer())
			return true, nil
		}
	}
}

// send sends the only request of a call. After io.EOF, RecvMsg returns the real error.
func send(stream grpc.ClientStream, request any) error {
	if err := stream.SendMsg(request); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	return stream.CloseSend()
}

// replay returns a stream that first yields the request consumed by forwardStream.
func (s *server) replay(f *forward, ss grpc.ServerStream) grpc.ServerStream {
	if f.read == nil {
		return ss
	}
	return &replayStream{ServerStream: ss, codec: s.codec, read: f.read}
}

// replayStream is a stream whose first message has already been received.
type replayStream struct {
	grpc.ServerStream
	codec frameCodec
	read  *frame
}

func (r *replayStream) RecvMsg(m any) error {
	if r.read == nil {
		return r.ServerStream.RecvMsg(m)
	}
	read := mem.BufferSlice{mem.SliceBuffer(r.read.data)}
	r.read = nil
	if err := r.codec.Unmarshal(read, m); err != nil {
		return status.Errorf(codes.Internal, "read a message: %v", err)
	}
	return nil
}

// relayRequests copies the client's messages to the leader.
func relayRequests(ss grpc.ServerStream, stream grpc.ClientStream, cancel context.CancelFunc) {
	for {
		request := &frame{}
		err := ss.RecvMsg(request)
		switch {
		case errors.Is(err, io.EOF):
			_ = stream.CloseSend() // relay reports any error
			return
		case err != nil:
			cancel()
			return
		}
		if stream.SendMsg(request) != nil {
			return // relay reports the error
		}
	}
}

// forwardError converts the loss of the leader to a retryable error.
func (s *server) forwardError(f *forward, err error) error {
	if err == nil {
		return nil
	}
	if status.Code(err) == codes.ResourceExhausted && safeToRetry(err) {
		return model.Errorf(model.Unavailable, "manager %s at %s is no longer the leader: nothing was done; try again", f.leader.NodeID, f.leader.Addr)
	}
	if isTransportError(err) {
		return model.Errorf(model.Unavailable, "lost the connection to the leader at %s: try again", f.leader.Addr)
	}
	return err
}
