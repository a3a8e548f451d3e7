package audit

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

// Guard returns a guard that records the changes that inner allows, and its denials.
func (l *Log) Guard(inner rpc.Guard) rpc.Guard { return guard{log: l, inner: inner} }

type guard struct {
	log   *Log
	inner rpc.Guard
}

func (g guard) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	response, err := g.inner.Unary(g.log.recording(ctx, info.FullMethod), req, info, next)
	g.log.noteDenial(ctx, info.FullMethod, err)
	return response, err
}

func (g guard) Stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	err := g.inner.Stream(srv, recordedStream{ss, g.log.recording(ss.Context(), info.FullMethod)}, info, next)
	g.log.noteDenial(ss.Context(), info.FullMethod, err)
	return err
}

type recordedStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s recordedStream) Context() context.Context { return s.ctx }

// recording returns a context under which each transaction also stores its entry.
func (l *Log) recording(ctx context.Context, method string) context.Context {
	return store.WithReview(ctx, func(s *store.Store, tx *store.Tx, changes []store.Change) error {
		if s != l.store { // the fork of a dry run
			return nil
		}
		e := newEntry(ctx, skep.AuditEntry_CHANGE, method)
		if e.Changes, e.Omitted = describe(changes); len(e.Changes) == 0 {
			return nil
		}
		return l.entries.add(tx, e)
	})
}

func (l *Log) noteDenial(ctx context.Context, method string, err error) {
	switch {
	case err == nil:
	case model.KindOf(err) == model.Denied:
		l.Denied(ctx, method, err)
	case status.Code(err) == codes.PermissionDenied:
		l.Denied(ctx, method, errors.New(status.Convert(err).Message()))
	}
}
