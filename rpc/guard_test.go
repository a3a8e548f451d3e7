package rpc

import (
	"context"
	"path/filepath"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/client"
	"skep/internal/access/rights"
)

// recordingGuard lets every request pass and reports its user.
type recordingGuard chan *rights.Caller

func (g recordingGuard) Unary(
	ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler,
) (any, error) {
	g <- rights.From(ctx)
	return next(ctx, req)
}

func (g recordingGuard) Stream(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	g <- rights.From(ss.Context())
	return next(srv, ss)
}

// olderLeader is a connection to a manager that ignores the user's metadata.
type olderLeader struct{ grpc.ClientConnInterface }

func (o olderLeader) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	md, _ := metadata.FromOutgoingContext(ctx)
	md.Delete(rights.MetadataKey)
	return o.ClientConnInterface.NewStream(metadata.NewOutgoingContext(ctx, md), desc, method, options...)
}

func TestUserIsCarriedToTheLeader(t *testing.T) {
	t.Parallel()
	s := newSwarm(t)
	s.node(t, "follower", api.NodeRole_MANAGER)
	s.node(t, "worker", api.NodeRole_WORKER)
	follower := s.identity(t, "follower", org, api.NodeRole_MANAGER)
	handlers := &fakeHandlers{remove: func(context.Context) error { return nil }}
	guard := make(recordingGuard, 1)
	connect := func(cfg Config, as *ca.Identity) grpc.ClientConnInterface {
		conn, err := client.Dial(s.remote(t, cfg, handlers.register), as.ClientCredentials(ca.ManagerOU))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	// through returns a connection to the control socket of a follower of leader.
	through := func(leader grpc.ClientConnInterface) grpc.ClientConnInterface {
		view := &leaderView{conns: map[string]grpc.ClientConnInterface{"leader": leader}}
		view.elect(LeaderInfo{NodeID: "manager", Addr: "leader"})
		l, err := ListenLocal(filepath.Join(t.TempDir(), "s"))
		if err != nil {
			t.Fatal(err)
		}
		cfg := Config{Credentials: LocalCredentials(nil), Local: Self(follower, "h:1"), Leadership: view, Addr: "h:1"}
		conn, err := client.DialSocket(serve(t, l, cfg, handlers.register))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	leader := connect(Config{Guard: guard}, follower)
	worker := connect(Config{Guard: guard}, s.identity(t, "worker", org, api.NodeRole_WORKER))
	ci := &rights.Caller{UserID: "u1", Name: "ci", Rights: &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{"a"}}}
	root := rights.Admin("root")
	tests := []struct {
		name    string
		conn    grpc.ClientConnInterface
		user    *rights.Caller
		want    codes.Code
		guarded bool
	}{
		{"no user", through(leader), nil, codes.OK, false},
		{"admin", through(leader), root, codes.OK, true},
		{"restricted user", through(leader), ci, codes.OK, true},
		{"admin, older leader", through(olderLeader{leader}), root, codes.OK, false},
		{"restricted user, older leader", through(olderLeader{leader}), ci, codes.PermissionDenied, false},
		{"restricted user, no guard", through(connect(Config{}, follower)), ci, codes.Unavailable, false},
		{"a worker names an admin", worker, root, codes.PermissionDenied, false},
		{"a worker forwards an admin", through(worker), root, codes.PermissionDenied, false},
	}
	for _, test := range tests {
		before := handlers.calls.Load()
		control := api.NewControlClient(rights.Conn{ClientConnInterface: test.conn})
		_, err := control.RemoveService(rights.With(t.Context(), test.user), &api.RemoveServiceRequest{})
		ran := handlers.calls.Load() > before
		if status.Code(err) != test.want || ran != (err == nil) {
			t.Errorf("%s: got %v, want %v; the handler ran: %t", test.name, err, test.want, ran)
		}
		if guarded := len(guard) > 0; guarded != test.guarded {
			t.Fatalf("%s: guarded is %t", test.name, guarded)
		}
		if test.guarded {
			if got := <-guard; got.Encode() != test.user.Encode() {
				t.Errorf("%s: the leader saw %+v", test.name, got)
			}
		}
	}
}
