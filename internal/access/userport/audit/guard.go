package audit

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/access/rights"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

// Guard returns a guard that records the changes and accesses that inner allows, and its denials.
func (l *Log) Guard(inner rpc.Guard) rpc.Guard { return guard{log: l, inner: inner} }

type guard struct {
	log   *Log
	inner rpc.Guard
}

func (g guard) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	method := info.FullMethod
	g.log.noteRequest(ctx, method, req)
	response, err := g.inner.Unary(g.log.Recording(ctx, method), req, info, func(ctx context.Context, req any) (any, error) {
		g.log.noteCall(ctx, method)
		return next(ctx, req)
	})
	if credential := credentialIn(rights.From(ctx), response); credential != "" && err == nil {
		g.log.Accessed(ctx, method, "received "+credential)
	}
	g.log.noteDenial(ctx, method, err)
	return response, err
}

func (g guard) Stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	ctx, method := ss.Context(), info.FullMethod
	recorded := &recordedStream{ServerStream: ss, log: g.log, method: method, ctx: g.log.Recording(ctx, method)}
	err := g.inner.Stream(srv, recorded, info, func(srv any, ss grpc.ServerStream) error {
		g.log.noteCall(ctx, method)
		return next(srv, ss)
	})
	g.log.noteDenial(ctx, method, err)
	return err
}

type recordedStream struct {
	grpc.ServerStream
	log      *Log
	method   string
	ctx      context.Context
	received bool
}

func (s *recordedStream) Context() context.Context { return s.ctx }

// RecvMsg notes the first message, which names the target of the stream.
func (s *recordedStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if err == nil && !s.received {
		s.received = true
		s.log.noteRequest(s.ctx, s.method, m)
	}
	return err
}

// noteRequest records an attempt of the deploy role on what is not its own.
func (l *Log) noteRequest(ctx context.Context, method string, request any) {
	if caller := rights.From(ctx); caller.Role() == skep.Rights_DEPLOY {
		if target := hiddenTarget(caller, l.store.Read(), request.(proto.Message)); target != "" {
			l.attempted(ctx, method, target)
		}
	}
}

// noteCall records a call whose handler is about to run, unless it is routine.
func (l *Log) noteCall(ctx context.Context, method string) {
	if featuregate.RPCOf(method).Audit != featuregate.Routine {
		l.Accessed(ctx, method, "")
	}
}

// Recording returns a context under which each transaction also stores its entry.
func (l *Log) Recording(ctx context.Context, method string) context.Context {
	return store.WithReview(ctx, func(s *store.Store, tx *store.Tx, changes []store.Change) error {
		if s != l.store { // the fork of a dry run
			return nil
		}
		e := newEntry(ctx, skep.AuditEntry_CHANGE, method)
		if e.Changes, e.Omitted = changedObjects(changes); len(e.Changes) == 0 {
			return nil
		}
		e.Detail = details(changes)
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
