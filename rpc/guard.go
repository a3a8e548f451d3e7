package rpc

import (
	"context"

	"google.golang.org/grpc"

	"skep/internal/access/rights"
	"skep/model"
)

// Guard runs the handlers of requests that name a user, whom it finds with rights.From. The
// requests of nodes bypass it.
type Guard interface {
	Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error)
	Stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error
}

func (s *server) guardUnary(
	ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler,
) (any, error) {
	user := callerOf(ctx).user
	switch {
	case user == nil:
		return next(ctx, req)
	case s.cfg.Guard != nil:
		return s.cfg.Guard.Unary(rights.With(ctx, user), req, info, next)
	case user.Restricted():
		return nil, errUnguarded()
	}
	return next(rights.With(ctx, user), req)
}

func (s *server) guardStream(srv any, ss *callerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	user := callerOf(ss.ctx).user
	if user == nil || s.methods[info.FullMethod] == nil { // the latter is handled by s.unknown
		return next(srv, ss)
	}
	ss.ctx = rights.With(ss.ctx, user)
	switch {
	case s.cfg.Guard != nil:
		return s.cfg.Guard.Stream(srv, ss, info, next)
	case user.Restricted():
		return errUnguarded()
	}
	return next(srv, ss)
}

func errUnguarded() error {
	return model.Errorf(model.Unavailable, "this node is not a running manager and serves only admins: use a manager")
}
