package rpc

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/client"
	"skep/internal/access/rights"
	"skep/model"
	"skep/store"
)

// leaderView is one manager's view of the leader, with connections to its peers.
type leaderView struct {
	term
	conns map[string]grpc.ClientConnInterface
	link  atomic.Pointer[net.Conn] // the latest connection to another manager
}

func (p *leaderView) Connect(leader LeaderInfo) (grpc.ClientConnInterface, error) {
	return p.conns[leader.Addr], nil
}

// managers are three servers of one swarm; the first leads.
type managers struct {
	swarm
	addrs  [3]string
	views  [3]*leaderView
	ids    [3]*ca.Identity
	served [3]*fakeHandlers
}

// fakeHandlers holds a manager's scripted request handlers.
type fakeHandlers struct {
	api.UnimplementedControlServer
	api.UnimplementedDispatcherServer
	api.UnimplementedLogBrokerServer
	api.UnimplementedNodeCAServer
	skep.UnimplementedRolloutServer
	calls    atomic.Int32
	asked    atomic.Value // the most recently requested session
	remove   func(context.Context) error
	sessions func(grpc.ServerStreamingServer[api.SessionMessage]) error
	publish  func(grpc.ClientStreamingServer[api.PublishLogsMessage, api.PublishLogsResponse]) error
	issue    func(context.Context)
}

func (a *fakeHandlers) RemoveService(ctx context.Context, _ *api.RemoveServiceRequest) (*api.RemoveServiceResponse, error) {
	a.calls.Add(1)
	return &api.RemoveServiceResponse{}, a.remove(ctx)
}

func (a *fakeHandlers) Pause(ctx context.Context, _ *skep.PauseRolloutRequest) (*skep.PauseRolloutResponse, error) {
	a.calls.Add(1)
	return &skep.PauseRolloutResponse{}, a.remove(ctx)
}

func (a *fakeHandlers) Session(r *api.SessionRequest, stream grpc.ServerStreamingServer[api.SessionMessage]) error {
	a.asked.Store(r.GetSessionId())
	return a.sessions(stream)
}

func (a *fakeHandlers) PublishLogs(stream grpc.ClientStreamingServer[api.PublishLogsMessage, api.PublishLogsResponse]) error {
	return a.publish(stream)
}

func (a *fakeHandlers) IssueNodeCertificate(ctx context.Context, _ *api.IssueNodeCertificateRequest) (*api.IssueNodeCertificateResponse, error) {
	a.issue(ctx)
	return &api.IssueNodeCertificateResponse{}, nil
}

func (a *fakeHandlers) register(r grpc.ServiceRegistrar) {
	api.RegisterControlServer(r, a)
	api.RegisterDispatcherServer(r, a)
	api.RegisterLogBrokerServer(r, a)
	api.RegisterNodeCAServer(r, a)
	skep.RegisterRolloutServer(r, a)
}

func newManagers(t testing.TB) *managers {
	t.Helper()
	m := &managers{swarm: newSwarm(t)}
	m.node(t, "worker", api.NodeRole_WORKER)
	m.node(t, "demoted", api.NodeRole_WORKER)
	for i, name := range []string{"m1", "m2", "m3"} {
		m.node(t, name, api.NodeRole_MANAGER)
		m.ids[i] = m.identity(t, name, org, api.NodeRole_MANAGER)
		m.views[i] = &leaderView{conns: map[string]grpc.ClientConnInterface{}}
		m.views[i].barrier = func(context.Context) error { return nil }
		m.served[i] = &fakeHandlers{}
		l := loopback(t)
		m.addrs[i] = serve(t, l, Config{
			Credentials: m.ids[i].ServerCredentials(), Authorizer: NewMembers(m.store, org), Leadership: m.views[i], Addr: l.Addr().String(),
		}, m.served[i].register)
	}
	for i, p := range m.views {
		for _, addr := range m.addrs {
			conn, err := client.Dial(addr, m.ids[i].ClientCredentials(ca.ManagerOU), grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
				p.link.Store(&conn)
				return conn, err
			}))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			p.conns[addr] = conn
		}
	}
	m.lead(0)
	return m
}

// lead sets the leader on every manager.
func (m *managers) lead(leader int) {
	for i, p := range m.views {
		p.elect(LeaderInfo{Self: i == leader, NodeID: m.ids[leader].NodeID(), Addr: m.addrs[leader]})
	}
}

func TestForwardingKeepsCallerHeadersAndDeadline(t *testing.T) {
	t.Parallel()
	m := newManagers(t)
	var seen Identity
	var until time.Time
	var unattended bool
	m.served[0].remove = func(ctx context.Context) error {
		seen, unattended = Caller(ctx), rights.Unattended(ctx)
		until, _ = ctx.Deadline()
		return grpc.SetHeader(ctx, metadata.Pairs("said", "by the leader"))
	}
	ctx, cancel := context.WithTimeout(rights.MarkUnattended(t.Context()), time.Minute)
	defer cancel()
	var header metadata.MD
	if _, err := dial(t, m.addrs[1], m.ids[2]).Control.RemoveService(ctx, &api.RemoveServiceRequest{}, grpc.Header(&header)); err != nil {
		t.Fatal(err)
	}
	if seen.NodeID != "m3" || seen.Forwarder != "m2" || !seen.Is(ca.ManagerOU) || seen.Local {
		t.Errorf("the leader sees %+v", seen)
	}
	if until.IsZero() || !unattended || first(header, "said") != "by the leader" {
		t.Errorf("deadline %v, unattended %t, headers %v", until, unattended, header)
	}
}

func TestForwardingKeepsErrorDetails(t *testing.T) {
	t.Parallel()
	m := newManagers(t)
	m.served[0].remove = func(context.Context) error { return model.Errorf(model.Unknown, "the disk broke") }
	_, err := dial(t, m.addrs[1], m.ids[2]).Control.RemoveService(t.Context(), &api.RemoveServiceRequest{})
	if !outcomeUnknown(err) || !strings.Contains(err.Error(), "the disk broke") || m.served[0].calls.Load() != 1 {
		t.Errorf("error %v after %d calls", err, m.served[0].calls.Load())
	}
}

func outcomeUnknown(err error) bool {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetReason() == OutcomeUnknown {
			return status.Code(err) == codes.Unknown
		}
	}
	return false
}

func TestStreamsAreForwardedBothWays(t *testing.T) {
	t.Parallel()
	m := newManagers(t)
	var callers [2]string
	m.served[0].sessions = func(s grpc.ServerStreamingServer[api.SessionMessage]) error {
		callers[0] = Caller(s.Context()).NodeID
		for _, id := range []string{"a", "b"} {
			if err := s.Send(&api.SessionMessage{SessionId: id}); err != nil {
				return err
			}
		}
		return model.Errorf(model.NotFound, "no such session")
	}
	got := 0
	m.served[0].publish = func(s grpc.ClientStreamingServer[api.PublishLogsMessage, api.PublishLogsResponse]) error {
		callers[1] = Caller(s.Context()).NodeID
		for {
			if _, err := s.Recv(); errors.Is(err, io.EOF) {
				return s.SendAndClose(&api.PublishLogsResponse{})
			} else if err != nil {
				return err
			}
			got++
		}
	}
	c := dial(t, m.addrs[1], m.identity(t, "worker", org, api.NodeRole_WORKER))
	session, err := c.Dispatcher.Session(t.Context(), &api.SessionRequest{})
	if err != nil {
		t.Fatal(err)
	}
	var ids string
	for {
		msg, err := session.Recv()
		if err != nil {
			if status.Code(err) != codes.NotFound {
				t.Errorf("the session ended with %v", err)
			}
			break
		}
		ids += msg.GetSessionId()
	}
	logs, err := c.LogBroker.PublishLogs(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if err := logs.Send(&api.PublishLogsMessage{}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := logs.CloseAndRecv(); err != nil {
		t.Errorf("logs: %v", err)
	}
	if ids != "ab" || got != 3 || callers != [2]string{"worker", "worker"} {
		t.Errorf("sessions %q, %d messages, callers %v", ids, got, callers)
	}
}

func TestLeaderResponseArrivesWhileClientIsSending(t *testing.T) {
	t.Parallel()
	m := newManagers(t)
	c := dial(t, m.addrs[1], m.identity(t, "worker", org, api.NodeRole_WORKER))
	for _, want := range []error{nil, model.Errorf(model.NotFound, "no such subscription")} {
		m.served[0].publish = func(s grpc.ClientStreamingServer[api.PublishLogsMessage, api.PublishLogsResponse]) error {
			if _, err := s.Recv(); err != nil || want != nil {
				return errors.Join(err, want)
			}
			return s.SendAndClose(&api.PublishLogsResponse{})
		}
		logs, err := c.LogBroker.PublishLogs(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if err := logs.Send(&api.PublishLogsMessage{}); err != nil {
			t.Fatal(err)
		}
		if err := logs.RecvMsg(&api.PublishLogsResponse{}); status.Code(err) != status.Code(statusOf(want)) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestUnauthorizedCallerIsRejectedViaFollower(t *testing.T) {
	t.Parallel()
	m := newManagers(t)
	m.served[0].remove = func(context.Context) error { return nil }
	forged := metadata.AppendToOutgoingContext(t.Context(), metaForwarded, "true", metaNode, "m3", metaOrg, org, metaRole, ca.ManagerOU)
	redirected := metadata.AppendToOutgoingContext(forged, metaRedirect, "10.0.0.1:1")
	manager := api.NodeRole_MANAGER
	tests := []struct {
		name string
		id   *ca.Identity
	}{
		{"worker", m.identity(t, "worker", org, api.NodeRole_WORKER)},
		{"demoted", m.identity(t, "demoted", org, manager)},
		{"removed", m.identity(t, "removed", org, manager)},
	}
	for _, test := range tests {
		for via, addr := range map[string]string{"leader": m.addrs[0], "follower": m.addrs[1]} {
			c := dial(t, addr, test.id).Control
			for what, ctx := range map[string]context.Context{"plain": t.Context(), "forged": forged, "redirected": redirected} {
				_, err := c.RemoveService(ctx, &api.RemoveServiceRequest{})
				code := status.Code(err)
				// A follower rejects a request that is marked as already forwarded.
				if code != codes.PermissionDenied && (via == "leader" || what == "plain" || code != codes.ResourceExhausted) {
					t.Errorf("%s, %s, %s: %v", test.name, via, what, err)
				}
			}
		}
	}
	if n := m.served[0].calls.Load(); n != 0 {
		t.Errorf("%d requests were handled", n)
	}
}

func TestSocketCallerIsForwardedAsManager(t *testing.T) {
	t.Parallel()
	md := func(id Identity) metadata.MD {
		out, _ := metadata.FromOutgoingContext((&server{cfg: Config{Addr: "m2:1"}}).outgoing(t.Context(), id))
		return out
	}
	direct := Identity{NodeID: "m2", Org: org, Roles: []string{ca.ManagerOU}}
	if got := forwardedIdentity(md(Identity{NodeID: "m2", Local: true}), direct); got.NodeID != "m2" || got.Forwarder != "" {
		t.Errorf("socket caller: %+v", got)
	}
	if got := forwardedIdentity(md(Identity{Addr: "10.0.0.9:1"}), direct); got.NodeID != "" || got.Org != "" || len(got.Roles) != 0 || got.Forwarder != "m2" {
		t.Errorf("without a certificate: %+v", got)
	}
}

func TestRequestIsForwardedOnlyOnce(t *testing.T) {
	t.Parallel()
	m := newManagers(t)
	m.served[2].remove = func(context.Context) error { return nil }
	// The second manager follows the first, which follows the third.
	m.views[0].elect(LeaderInfo{NodeID: "m3", Addr: m.addrs[2]})
	ctx := metadata.AppendToOutgoingContext(t.Context(), metaRedirect, "10.0.0.1:1")
	if _, err := dial(t, m.addrs[0], m.ids[1]).Control.RemoveService(ctx, &api.RemoveServiceRequest{}); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("forwarded twice: %v", err)
	}
	m.views[2].elect(LeaderInfo{Self: true})
	timer := time.AfterFunc(retryPause, func() { m.views[1].elect(LeaderInfo{NodeID: "m3", Addr: m.addrs[2]}) })
	defer timer.Stop()
	if _, err := dial(t, m.addrs[1], m.ids[1]).Control.RemoveService(t.Context(), &api.RemoveServiceRequest{}); err != nil {
		t.Errorf("after the follower learned the leader: %v", err)
	}
	if n := m.served[2].calls.Load(); n != 1 {
		t.Errorf("carried out %d times, want once", n)
	}
}

func TestWriteWithLostResponseIsNotRetried(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]func(context.Context, grpc.ClientConnInterface) error{
		"of a service": func(ctx context.Context, c grpc.ClientConnInterface) error {
			_, err := api.NewControlClient(c).RemoveService(ctx, &api.RemoveServiceRequest{})
			return err
		},
		"of an update": func(ctx context.Context, c grpc.ClientConnInterface) error {
			_, err := skep.NewRolloutClient(c).Pause(ctx, &skep.PauseRolloutRequest{})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newManagers(t)
			m.served[0].remove = func(ctx context.Context) error {
				_ = (*m.views[1].link.Load()).Close() // before the response is sent
				<-ctx.Done()
				return nil
			}
			conn, err := client.Dial(m.addrs[1], m.ids[2].ClientCredentials(ca.ManagerOU))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = conn.Close() }()
			err = write(t.Context(), conn)
			if !outcomeUnknown(err) || m.served[0].calls.Load() != 1 {
				t.Errorf("error %v after %d calls", err, m.served[0].calls.Load())
			}
		})
	}
}

func TestPollsOfTheLeaderAreNoWrites(t *testing.T) {
	t.Parallel()
	reads := []string{"PlanVolumeMoves", "ListVolumeMoves", "PlanVolumeRestores", "ListVolumeRestores", "GetBackupPlan", "ListBackups", "ListSnapshots"}
	for _, service := range []grpc.ServiceDesc{skep.VolumeMoves_ServiceDesc, skep.VolumeRestores_ServiceDesc, skep.DataBackups_ServiceDesc} {
		methods, err := methodsOf(service.ServiceName)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range methods {
			if m.writes() == slices.Contains(reads, m.name) {
				t.Errorf("%s counts as a write: %t", m.full, m.writes())
			}
		}
	}
}

func TestLocalMethodsAreNotForwarded(t *testing.T) {
	t.Parallel()
	s := newSwarm(t)
	s.node(t, "m2", api.NodeRole_MANAGER)
	srv := &server{cfg: Config{Authorizer: NewMembers(s.store, org), Now: time.Now}}
	methods, err := methodsOf("docker.swarmkit.v1.Raft")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range methods {
		if _, err := srv.authorize(Identity{NodeID: "m2", Org: org, Roles: []string{ca.ManagerOU}, Forwarder: "m3"}, m); model.KindOf(err) != model.Denied {
			t.Errorf("%s for another manager: %v", m.full, err)
		}
	}
}

func TestReadIsAuthorizedAfterBarrier(t *testing.T) {
	t.Parallel()
	m := newManagers(t)
	m.views[1].barrier = func(ctx context.Context) error { // this manager learns of the removal only now
		return m.store.Update(ctx, func(tx *store.Tx) error { return tx.Remove(store.KindNode, "m3") })
	}
	if _, err := dial(t, m.addrs[1], m.ids[2]).Control.GetNode(t.Context(), &api.GetNodeRequest{}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("error %v", err)
	}
}

func TestNonManagerCannotForward(t *testing.T) {
	t.Parallel()
	m := newManagers(t)
	m.served[0].sessions = func(grpc.ServerStreamingServer[api.SessionMessage]) error { return nil }
	seen := make(chan Identity, 1)
	m.served[0].issue = func(ctx context.Context) { seen <- Caller(ctx) }
	claims := map[string][]string{
		"all":         {metaForwarded, "true", metaNode, "m3", metaOrg, org, metaRole, ca.ManagerOU},
		"passed on":   {metaForwarded, "true", metaRedirect, "10.0.0.1:1"},
		"only a name": {metaNode, "m3"},
	}
	for who, id := range map[string]*ca.Identity{
		"worker":  m.identity(t, "worker", org, api.NodeRole_WORKER),
		"demoted": m.identity(t, "demoted", org, api.NodeRole_MANAGER), // recently a manager that forwarded requests
	} {
		for via, addr := range map[string]string{"leader": m.addrs[0], "follower": m.addrs[1]} {
			if who == "demoted" && via == "follower" {
				continue // rejected as a forwarding loop for every caller
			}
			c := dial(t, addr, id)
			for what, said := range claims {
				ctx := metadata.AppendToOutgoingContext(t.Context(), said...)
				session, err := c.Dispatcher.Session(ctx, &api.SessionRequest{})
				if err == nil {
					_, err = session.Recv()
				}
				if status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), "cannot forward requests") {
					t.Errorf("%s, %s, %s: a session ends with %v", who, via, what, err)
				}
				if _, err := c.NodeCA.IssueNodeCertificate(ctx, &api.IssueNodeCertificateRequest{}); err != nil {
					t.Errorf("%s, %s, %s: public method: %v", who, via, what, err)
				} else if id := <-seen; id.NodeID != "" || id.Org != "" || len(id.Roles) != 0 {
					t.Errorf("%s, %s, %s: caller is %+v", who, via, what, id)
				}
			}
		}
	}
}

func TestCancellationReachesLeader(t *testing.T) {
	t.Parallel()
	m := newManagers(t)
	began, ended := make(chan struct{}), make(chan error)
	wait := func(ctx context.Context) error {
		began <- struct{}{}
		<-ctx.Done()
		ended <- ctx.Err()
		return ctx.Err()
	}
	m.served[0].remove = wait
	m.served[0].sessions = func(s grpc.ServerStreamingServer[api.SessionMessage]) error { return wait(s.Context()) }
	c := dial(t, m.addrs[1], m.ids[2])
	for name, call := range map[string]func(context.Context) error{
		"unary": func(ctx context.Context) error {
			_, err := c.Control.RemoveService(ctx, &api.RemoveServiceRequest{})
			return err
		},
		"stream": func(ctx context.Context) error {
			s, err := c.Dispatcher.Session(ctx, &api.SessionRequest{})
			if err == nil {
				_, err = s.Recv()
			}
			return err
		},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		result := make(chan error, 1)
		go func() { result <- call(ctx) }()
		<-began
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("%s: the leader got %v", name, err)
		}
		if err := <-result; status.Code(err) != codes.Canceled {
			t.Errorf("%s: the caller got %v", name, err)
		}
	}
}

func TestForwardedStreamKeepsHeadersAndTrailers(t *testing.T) {
	t.Parallel()
	m := newManagers(t)
	m.served[0].sessions = func(s grpc.ServerStreamingServer[api.SessionMessage]) error {
		s.SetTrailer(metadata.Pairs("last", "word"))
		return s.SendHeader(metadata.Pairs("first", "word"))
	}
	m.served[0].remove = func(ctx context.Context) error { return grpc.SetTrailer(ctx, metadata.Pairs("last", "word")) }
	c := dial(t, m.addrs[1], m.ids[2])
	session, err := c.Dispatcher.Session(t.Context(), &api.SessionRequest{})
	if err != nil {
		t.Fatal(err)
	}
	header, err := session.Header()
	if err != nil || first(header, "first") != "word" {
		t.Errorf("headers %v, error %v", header, err)
	}
	if _, err := session.Recv(); !errors.Is(err, io.EOF) || first(session.Trailer(), "last") != "word" {
		t.Errorf("trailers %v, error %v", session.Trailer(), err)
	}
	var trailer metadata.MD
	if _, err := c.Control.RemoveService(t.Context(), &api.RemoveServiceRequest{}, grpc.Trailer(&trailer)); err != nil || first(trailer, "last") != "word" {
		t.Errorf("unary call: trailers %v, error %v", trailer, err)
	}
}

func TestLeaderLossIsRetryableOnStreams(t *testing.T) {
	t.Parallel()
	m := newManagers(t)
	m.served[0].sessions = func(s grpc.ServerStreamingServer[api.SessionMessage]) error {
		if err := s.Send(&api.SessionMessage{}); err != nil {
			return err
		}
		<-s.Context().Done()
		return s.Context().Err()
	}
	m.served[2].sessions = func(s grpc.ServerStreamingServer[api.SessionMessage]) error {
		return s.Send(&api.SessionMessage{SessionId: "of the next leader"})
	}
	c := dial(t, m.addrs[1], m.identity(t, "worker", org, api.NodeRole_WORKER))
	session, err := c.Dispatcher.Session(t.Context(), &api.SessionRequest{})
	if err == nil {
		_, err = session.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
	m.lead(2)
	_ = (*m.views[1].link.Load()).Close()
	if _, err := session.Recv(); !safeToRetry(err) {
		t.Errorf("the stream ends with %v", err)
	}
	session, err = c.Dispatcher.Session(t.Context(), &api.SessionRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if msg, err := session.Recv(); err != nil || msg.GetSessionId() != "of the next leader" {
		t.Errorf("the next stream returned %v, %v", msg, err)
	}
}

func TestForwardedMessagesAreNotDecoded(t *testing.T) {
	t.Parallel()
	m := newManagers(t)
	const unknown = "\xf2\xbb\x04\x03new" // field 9150 of a newer version
	m.served[0].sessions = func(s grpc.ServerStreamingServer[api.SessionMessage]) error {
		message := &api.SessionMessage{SessionId: m.served[0].asked.Load().(string)}
		message.ProtoReflect().SetUnknown([]byte(unknown))
		return s.Send(message)
	}
	conn, err := client.Dial(m.addrs[1], m.ids[2].ClientCredentials(ca.ManagerOU))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	for _, test := range []struct {
		name, request, answer string
		code                  codes.Code
	}{
		{"unknown field", "\x12\x01a" + unknown, "\x0a\x01a" + unknown, codes.OK},
		{"nothing", "", unknown, codes.OK},
		{"malformed message is rejected by the leader", "\x12\x7f", "", codes.Internal},
	} {
		stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, api.Dispatcher_Session_FullMethodName, grpc.ForceCodecV2(newFrameCodec()))
		if err != nil {
			t.Fatal(err)
		}
		answer := &frame{}
		if err = send(stream, &frame{data: []byte(test.request)}); err == nil {
			err = stream.RecvMsg(answer)
		}
		if status.Code(err) != test.code || string(answer.data) != test.answer {
			t.Errorf("%s: %q, %v, want %q, %v", test.name, answer.data, err, test.answer, test.code)
		}
	}
	// The same applies if the follower becomes leader in the meantime.
	r := &replayStream{codec: newFrameCodec(), read: &frame{data: []byte("\x12\x7f")}}
	if err := r.RecvMsg(&api.SessionRequest{}); status.Code(err) != codes.Internal {
		t.Errorf("replaying a malformed message returned %v", err)
	}
}
