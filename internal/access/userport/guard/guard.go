package guard

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/access/rights"
	"skep/internal/data/volumedefs"
	"skep/store"
	"skep/store/swarmds"
)

// Guard implements rpc.Guard.
type Guard struct {
	Store *store.Store
	// Ask reaches the paired nodes. It is required if there are any.
	Ask swarmds.Ask
	// Denied, if set, receives the first denial of a dry run, which does not fail its request.
	Denied func(ctx context.Context, method string, reason error)

	polled polledResponses
}

// Unary implements rpc.Guard.
func (g *Guard) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	if !rights.From(ctx).Restricted() {
		if _, hasSpec := req.(interface{ GetSpec() *api.ServiceSpec }); hasSpec {
			ctx = store.WithReview(ctx, reviewDefinitions)
		}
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
	return g.polled.filter(c, g.Store.Read(), resp.(proto.Message))
}

// Stream implements rpc.Guard.
func (g *Guard) Stream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	if !rights.From(ss.Context()).Restricted() {
		if info.FullMethod == skep.Stacks_Plan_FullMethodName || info.FullMethod == skep.Stacks_Apply_FullMethodName {
			ss = adminStream{ss, store.WithReview(ss.Context(), reviewDefinitions)}
		}
		return next(srv, ss)
	}
	c, err := g.begin(ss.Context(), info.FullMethod)
	if err != nil {
		return err
	}
	return c.end(next(srv, &stream{ServerStream: ss, call: c}))
}

// Restrict returns a context for the writes of a stored deploy. They are reviewed as if the caller in ctx had just
// sent the stack. The volumes on the engines were checked when it did.
func (g *Guard) Restrict(ctx context.Context, parts []*skep.StackPart) context.Context {
	c := &call{Guard: g, caller: rights.From(ctx)}
	if !c.caller.Restricted() {
		return store.WithReview(ctx, reviewDefinitions)
	}
	for _, part := range parts {
		c.logins.note(part)
	}
	return store.WithReview(ctx, c.review)
}

// CheckService returns a Denied error unless the caller in ctx may give a service of its stacks this spec.
func CheckService(ctx context.Context, s *store.Snapshot, spec *api.ServiceSpec) error {
	if caller := rights.From(ctx); caller.Restricted() {
		old, _ := s.Services.Named(spec.GetAnnotations().GetName())
		return checkSpec(caller, s, withoutKeptUpdates(spec, old))
	}
	return nil
}

// adminStream replaces only the context of a stream.
type adminStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s adminStream) Context() context.Context { return s.ctx }

// call is one request of a restricted caller.
type call struct {
	*Guard
	ctx    context.Context
	caller *rights.Caller
	method string
	filter *filter
	logins sentLogins
	// onEngines holds the defined volumes of the paired engines, if askedEngines is set. They are fetched
	// with the request, because a review cannot wait for nodes.
	onEngines    volumedefs.Definitions
	askedEngines bool
	// dryRunDenial is the first write that was refused on a fork of the store.
	dryRunDenial atomic.Pointer[error]
}

func (g *Guard) begin(ctx context.Context, method string) (*call, error) {
	c := &call{Guard: g, caller: rights.From(ctx), method: method}
	if err := c.caller.Admit(featuregate.RPCOf(method).Audience, "this request"); err != nil {
		return nil, err
	}
	c.ctx, c.filter = store.WithReview(ctx, c.review), newFilter(c.caller)
	return c, nil
}

func (c *call) receive(request proto.Message) error {
	s := c.Store.Read()
	c.filter.noteSubject(s, request)
	c.logins.note(request)
	readsOnly := featuregate.RPCOf(c.method).Audience == rights.Everyone
	if !readsOnly && !c.askedEngines && needsEngineVolumes(c.caller, s, request) {
		found, err := volumedefs.OnEngines(c.ctx, s, c.Ask)
		if err != nil {
			return err
		}
		c.onEngines, c.askedEngines = found, true
	}
	return checkRequest(c.caller, s, request, c.onEngines...)
}

func (c *call) review(target *store.Store, tx *store.Tx, changes []store.Change) error {
	for _, change := range changes {
		if err := c.reviewChange(tx.Snapshot, change); err != nil {
			if target != c.Store {
				c.dryRunDenial.CompareAndSwap(nil, &err)
			}
			return err
		}
	}
	return nil
}

func (c *call) reviewChange(s *store.Snapshot, change store.Change) error {
	if err := checkChange(c.caller, s, change, c.onEngines...); err != nil {
		return err
	}
	return c.logins.check(c.caller, change)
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
