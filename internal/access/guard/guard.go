package guard

import (
	"cmp"
	"context"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/access"
	"skep/store"
)

// Guard implements rpc.Guard.
type Guard struct {
	Store *store.Store
	// Denied, if set, receives the first denial of a dry run, which does not fail its request.
	Denied func(ctx context.Context, method string, reason error)
}

// Unary implements rpc.Guard.
func (g *Guard) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	if !access.From(ctx).Restricted() {
		return next(ctx, req)
	}
	c, err := g.begin(ctx, info.FullMethod)
	if err != nil {
		return nil, err
	}
	if err := c.receive(req.(proto.Message)); err != nil {
		return nil, err
	}
	resp, err := next(c.ctx, req)
	if err = c.end(err); err != nil {
		return nil, err
	}
	return c.filter.message(g.Store.Read(), resp.(proto.Message))
}

// Stream implements rpc.Guard.
func (g *Guard) Stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	if !access.From(ss.Context()).Restricted() {
		return next(srv, ss)
	}
	c, err := g.begin(ss.Context(), info.FullMethod)
	if err != nil {
		return err
	}
	return c.end(next(srv, &stream{ServerStream: ss, call: c}))
}

// call is one request of a restricted caller.
type call struct {
	*Guard
	ctx    context.Context
	caller *access.Caller
	method string
	filter *filter
	logins sentLogins
	// dryRunDenial is the first write that was refused on a fork of the store.
	dryRunDenial atomic.Pointer[error]
}

func (g *Guard) begin(ctx context.Context, method string) (*call, error) {
	c := &call{Guard: g, caller: access.From(ctx), method: method}
	if err := c.caller.Admit(audienceOf(method), "this request"); err != nil {
		return nil, err
	}
	c.ctx, c.filter = store.WithReview(ctx, c.review), newFilter(c.caller)
	return c, nil
}

func (c *call) receive(request proto.Message) error {
	s := c.Store.Read()
	c.filter.noteSubject(s, request)
	c.logins.note(request)
	return checkRequest(c.caller, s, request)
}

func (c *call) review(target *store.Store, tx *store.Tx, changes []store.Change) error {
	for _, change := range changes {
		if err := cmp.Or(checkChange(c.caller, tx.Snapshot, change), c.logins.check(c.caller, change)); err != nil {
			if target != c.Store {
				c.dryRunDenial.CompareAndSwap(nil, &err)
			}
			return err
		}
	}
	return nil
}

// end returns the handler's error as the caller may see it.
func (c *call) end(err error) error {
	if denial := c.dryRunDenial.Load(); denial != nil && err == nil && c.Denied != nil {
		c.Denied(c.ctx, c.method, *denial)
	}
	return c.filter.error(c.Store.Read(), err)
}

// stream checks every message that it receives, and filters every message that it sends.
type stream struct {
	grpc.ServerStream
	call *call
}

func (s *stream) Context() context.Context { return s.call.ctx }

func (s *stream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	return s.call.receive(m.(proto.Message))
}

func (s *stream) SendMsg(m any) error {
	filtered, err := s.call.filter.message(s.call.Store.Read(), m.(proto.Message))
	if err != nil {
		return err
	}
	// An emptied message would tell that a hidden object matches the selectors of a watch.
	if all, ok := m.(*api.WatchMessage); ok && len(all.Events) > 0 && len(filtered.(*api.WatchMessage).Events) == 0 {
		return nil
	}
	return s.ServerStream.SendMsg(filtered)
}
