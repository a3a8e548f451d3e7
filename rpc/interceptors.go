package rpc

import (
	"context"
	"errors"
	"log/slog"
	"runtime/debug"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/ca"
	"skep/model"
)

// serveUnary recovers from panics, then runs observeUnary and admitUnary. It calls them
// directly because gRPC's interceptor chain allocates for every request.
func (s *server) serveUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (resp any, err error) {
	defer s.recover(info.FullMethod, &err)
	resp, err = s.observeUnary(ctx, req, info, next)
	if err != nil && info.FullMethod == api.RaftMembership_Join_FullMethodName {
		s.awaitRenewal(ctx)
	}
	return resp, err
}

// serveStream is serveUnary for streams.
//
// Every node keeps several streams open, and their stacks are a large part of its cost. The runtime
// halves a stack only if three quarters are unused. So the functions that stay on the stack below the
// handler leave large values, such as an Identity, to functions that return before it starts.
func (s *server) serveStream(
	srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler,
) (err error) {
	defer s.recover(info.FullMethod, &err)
	observed := s.observeStream(ss, info)
	return observed.call.end(ss.Context(), s.admitStream(srv, observed, info, next))
}

func (s *server) recover(fullMethod string, err *error) {
	if p := recover(); p != nil {
		s.cfg.Log.Error("request handler panicked", slog.String("rpc.method", fullMethod), slog.Any("panic", p), slog.String("stack", string(debug.Stack())))
		s.cfg.Metrics.panicked(fullMethod)
		*err = statusOf(model.Errorf(model.Internal, "internal error in %s: see the manager's log and report this bug", fullMethod))
	}
}

// admitUnary identifies, authorizes and routes, then calls the handler.
func (s *server) admitUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	if m := s.methods[info.FullMethod]; m != nil && m.route != Local && s.cfg.Gate != nil {
		if err := s.cfg.Gate.enter(); err != nil {
			return nil, m.shutdownError(ctx, err)
		}
		defer s.cfg.Gate.leave()
	}
	ctx, fwd, err := s.admit(ctx, info.FullMethod)
	if err != nil {
		return nil, err
	}
	if request, ok := req.(proto.Message); ok && s.cfg.Screen != nil {
		if err := s.cfg.Screen(request); err != nil {
			return nil, err
		}
	}
	if fwd != nil {
		resp, err := s.forwardUnary(ctx, fwd, s.methods[info.FullMethod], req)
		if !errors.Is(err, errServeLocally) {
			return resp, err
		}
		if ctx, err = s.authorizeLocally(ctx, info.FullMethod); err != nil {
			return nil, err
		}
	}
	return s.guardUnary(ctx, req, info, next)
}

func (s *server) admitStream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	m, abort := s.methods[info.FullMethod], abortFunc(ss.Context())
	if m == nil || m.route == Local || s.cfg.Gate == nil || abort == nil {
		return s.routeStream(srv, ss, info, next)
	}
	stream, err := s.enterGate(ss.Context(), m, abort)
	if err != nil {
		return err
	}
	return s.cfg.Gate.removeStream(stream, s.routeStream(srv, ss, info, next))
}

func (s *server) enterGate(ctx context.Context, m *method, abort context.CancelCauseFunc) (*gatedStream, error) {
	id, err := s.identify(ctx)
	if err != nil {
		return nil, err
	}
	stream, err := s.cfg.Gate.addStream(id.NodeID, abort)
	if err != nil {
		return nil, m.shutdownError(ctx, err)
	}
	return stream, nil
}

// routeStream identifies, authorizes and routes, then calls the handler.
func (s *server) routeStream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	ctx, fwd, err := s.admit(ss.Context(), info.FullMethod)
	if err != nil {
		if info.FullMethod == api.Dispatcher_Session_FullMethodName && model.KindOf(err) == model.Denied {
			s.reportRefused(ss)
		}
		return err
	}
	if m := s.methods[info.FullMethod]; m != nil && s.cfg.Screen != nil {
		if err := s.cfg.Screen(m.emptyRequest); err != nil {
			return err
		}
	}
	if info.FullMethod == api.Dispatcher_Session_FullMethodName {
		e, err := s.queue.acquire(callerOf(ctx).NodeID, ss)
		if err != nil {
			return err
		}
		defer e.release()
		ss = e
		if fwd != nil {
			fwd.queued = e
		}
	}
	if fwd != nil {
		// The leader reauthorizes forwarded streams. expiringConn handles certificate expiry.
		stream := &callerStream{ServerStream: ss, ctx: ctx, reauthorize: func() error { return nil }}
		err := s.forwardStream(stream, fwd, s.methods[info.FullMethod])
		if !errors.Is(err, errServeLocally) {
			return err
		}
		if ctx, err = s.authorizeLocally(ctx, info.FullMethod); err != nil {
			return err
		}
		ss = s.replay(fwd, ss)
	}
	id := callerOf(ctx)
	reauthorize := func() error { return s.reauthorize(ss.Context(), id, info.FullMethod) }
	return s.whileAuthorized(ctx, reauthorize, func() error {
		return s.guardStream(srv, &callerStream{ServerStream: ss, ctx: ctx, reauthorize: reauthorize}, info, next)
	})
}

// reauthorize checks that the caller that opened a stream may still use it.
func (s *server) reauthorize(ctx context.Context, began *Identity, fullMethod string) error {
	m := s.methods[fullMethod]
	if m == nil {
		return nil
	}
	id, err := s.identify(ctx)
	if err != nil {
		return err
	}
	if id.Forwarder != began.Forwarder {
		return model.Errorf(model.Denied, "node %s, which forwards requests for node %s, is no longer a manager: connect to another manager", began.Forwarder, began.NodeID)
	}
	if id, err = s.authorize(id, m); err != nil {
		return err
	}
	if m.reportsRemoval() && began.Is(ca.ManagerOU) && !id.Is(ca.ManagerOU) {
		// The handler still sees the role that the stream began with.
		return model.Errorf(model.Denied, "node %s is no longer a manager", id.NodeID)
	}
	return nil
}

// forward is the state of a request being forwarded to the leader.
type forward struct {
	caller  Identity
	leader  LeaderInfo
	changed <-chan struct{}
	// until is the deadline for finding a leader.
	until time.Time
	// read is the request of a server-streaming call, kept for retries.
	read *frame
	// queued is set for Session streams.
	queued *queuedStream
}

// authorizeLocally authorizes a request whose forwarding returned errServeLocally.
func (s *server) authorizeLocally(ctx context.Context, fullMethod string) (context.Context, error) {
	id, err := s.authorize(Caller(ctx), s.methods[fullMethod])
	if err != nil {
		return nil, err
	}
	return WithCaller(ctx, id), nil
}

// admit returns a context that carries the caller, and a non-nil forward if the request
// must go to the leader.
func (s *server) admit(ctx context.Context, fullMethod string) (context.Context, *forward, error) {
	id, err := s.identify(ctx)
	if err != nil {
		return nil, nil, err
	}
	m := s.methods[fullMethod]
	if m == nil { // handled by s.unknown
		return WithCaller(ctx, id), nil, nil
	}
	if m.route == Leader && s.cfg.Leadership != nil {
		// Full authorization is left to the leader, which has the latest state.
		if err := s.precheck(id, m); err != nil {
			return nil, nil, err
		}
		if m.service == api.Dispatcher_ServiceDesc.ServiceName && !s.cfg.Leadership.Joined() {
			return nil, nil, errJoining // an agent waiting here would miss a change of its role
		}
		fwd, err := s.toLeader(ctx, id)
		if fwd != nil || err != nil {
			return WithCaller(ctx, id), fwd, err
		}
	}
	if id, err = s.authorize(id, m); err != nil {
		return nil, nil, err
	}
	if m.route == Leader && s.cfg.Heard != nil {
		s.cfg.Heard(id.NodeID)
	}
	if m.route == Read {
		if err := s.read(ctx, m); err != nil {
			return nil, nil, err
		}
		// The read barrier may have applied the caller's removal or demotion.
		if id, err = s.authorize(id, m); err != nil {
			return nil, nil, err
		}
	}
	return WithCaller(ctx, id), nil, nil
}

// callerStream carries the caller in its context and reauthorizes it before every send,
// because streams can stay open for months.
type callerStream struct {
	grpc.ServerStream
	ctx         context.Context
	reauthorize func() error
}

func (s *callerStream) SendMsg(m any) error {
	if err := s.reauthorize(); err != nil {
		return err
	}
	return s.ServerStream.SendMsg(m)
}

func (s *callerStream) Context() context.Context { return s.ctx }

func (s *server) unknown(_ any, stream grpc.ServerStream) error {
	fullMethod, _ := grpc.MethodFromServerStream(stream)
	if s.cfg.Unknown != nil {
		return s.cfg.Unknown(fullMethod)
	}
	return model.Errorf(model.Unimplemented, "%s is not served by this node", fullMethod)
}

// denyAll is the default Authorizer. It rejects every node.
type denyAll struct{}

func (denyAll) ClusterID() string                      { return "" }
func (denyAll) Node(string) (api.NodeRole, bool, bool) { return api.NodeRole_WORKER, false, true }
func (denyAll) Certified(string) time.Time             { return time.Time{} }
