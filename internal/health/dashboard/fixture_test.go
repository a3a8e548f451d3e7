package dashboard

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/uitoken"
	"skep/internal/health/insight"
	"skep/internal/images/logins"
	"skep/internal/images/registry"
	"skep/internal/testing/inproc"
	"skep/model"
	"skep/rpc"
	"skep/store"
	"skep/store/revision"
)

// fixture is a dashboard on an in-memory store. It also stands in for the manager and its node.
type fixture struct {
	rpc.Leadership
	skep.UnimplementedLocalServer
	api.UnimplementedLogsServer
	skep.UnimplementedTunnelServer
	skep.UnimplementedEngineDisksServer
	skep.UnimplementedStackHistoryServer
	t       testing.TB
	store   *store.Store
	server  *Server
	handler http.Handler
	tokens  *uitoken.Server
	logins  *logins.Server
	token   string
	logs    chan *api.LogMessage

	// stats and disk are the answers of the nodes. Without stats, the nodes are silent.
	stats atomic.Pointer[skep.StatsResponse]
	disk  atomic.Pointer[skep.EngineDisk]

	network checkedNetwork

	leaderless, worker         atomic.Bool
	clockOffset, healthReports atomic.Int64
	// catchUp, if set, runs at each read barrier.
	catchUp func()
	// runHelper stands in for the credential helpers.
	runHelper func(context.Context) error
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{t: t, store: store.NewLocal(store.Config{}), logs: make(chan *api.LogMessage, 10)}
	f.create(&api.Cluster{Id: "cluster"}, newNode("m1"))
	now := func() time.Time { return time.Now().Add(time.Duration(f.clockOffset.Load())) }
	conn := &inproc.Conn{}
	t.Cleanup(conn.Close)
	skep.RegisterLocalServer(conn, f)
	api.RegisterLogsServer(conn, f)
	skep.RegisterTunnelServer(conn, f)
	skep.RegisterEngineDisksServer(conn, f)
	skep.RegisterStackHistoryServer(conn, f)
	skep.RegisterNetworkChecksServer(conn, &f.network)
	f.logins = logins.New(logins.Config{Store: f.store, Now: now, RunHelper: func(ctx context.Context, _, _ string) (registry.Login, error) {
		return registry.Login{Username: "u", Password: "p"}, f.runHelper(ctx)
	}})
	raft := func() insight.Raft {
		f.healthReports.Add(1)
		return insight.Raft{Leader: 1, Members: []insight.Member{{RaftID: 1, NodeID: "m1", Reachability: api.RaftMemberStatus_REACHABLE}}}
	}
	skep.RegisterInsightServer(conn, withCheckOutput{insight.New(insight.Config{
		Store: f.store, ClusterID: "cluster", Now: now, Raft: raft, Logins: f.logins,
	})})
	f.server = New(Config{Conn: conn, Now: now, Log: slog.New(slog.DiscardHandler), Manager: func() Manager {
		if f.worker.Load() {
			return nil
		}
		return fixtureManager{f}
	}})
	f.handler = f.server.handler((&Listener{}).servesHost)
	f.tokens = &uitoken.Server{Store: f.store, NewID: func() string { return "token" }, Now: now}
	r, err := f.tokens.CreateToken(t.Context(), &skep.CreateDashboardTokenRequest{})
	if err != nil {
		t.Fatal(err)
	}
	f.token = r.Token
	return f
}

func (f *fixture) ListRevisions(_ context.Context, r *skep.ListStackRevisionsRequest) (*skep.ListStackRevisionsResponse, error) {
	updates := &skep.AutoUpdateStatus{Last: "app:1 was undone: confidential", Next: []string{"app:1 at Sun"}}
	return &skep.ListStackRevisionsResponse{Revisions: revision.All(f.store.Read(), r.Stack), AutoUpdates: updates}, nil
}

// withCheckOutput stands in for the node that knows what a health check printed.
type withCheckOutput struct{ *insight.Server }

func (withCheckOutput) ExplainService(context.Context, *skep.ExplainServiceRequest) (*skep.ServiceExplanation, error) {
	return &skep.ServiceExplanation{CheckOutput: "the service's <confidential>"}, nil
}

func (withCheckOutput) ExplainTask(context.Context, *skep.ExplainTaskRequest) (*skep.TaskExplanation, error) {
	return &skep.TaskExplanation{CheckOutput: "the task's <confidential>"}, nil
}

type fixtureManager struct{ f *fixture }

func (m fixtureManager) Store() *store.Store        { return m.f.store }
func (m fixtureManager) Leadership() rpc.Leadership { return m.f }

func (fixtureManager) Members() []*api.RaftMember {
	member := func(id string, reachability api.RaftMemberStatus_Reachability) *api.RaftMember {
		return &api.RaftMember{NodeId: id, Addr: id + ":4242", Status: &api.RaftMemberStatus{Reachability: reachability}}
	}
	return []*api.RaftMember{
		member("m1", api.RaftMemberStatus_REACHABLE), member("m2", api.RaftMemberStatus_UNREACHABLE), member("m3", api.RaftMemberStatus_REACHABLE),
	}
}

func (*fixture) Status(context.Context, *skep.StatusRequest) (*skep.StatusResponse, error) {
	return &skep.StatusResponse{NodeId: "m1", Addr: "m1:4242", Managers: []string{"m1:4242", "m2:4242", "m3:4242"}}, nil
}

func (f *fixture) Leader() (rpc.LeaderInfo, <-chan struct{}) {
	return rpc.LeaderInfo{Self: !f.leaderless.Load()}, nil
}

func (f *fixture) Absence() string { return "of 3 managers this one cannot reach m2, m3" }

func (f *fixture) ReadBarrier(context.Context) error {
	if f.leaderless.Load() {
		return context.DeadlineExceeded
	}
	if f.catchUp != nil {
		f.catchUp()
	}
	return nil
}

func (f *fixture) SubscribeLogs(_ *api.SubscribeLogsRequest, stream grpc.ServerStreamingServer[api.SubscribeLogsMessage]) error {
	for {
		select {
		case m := <-f.logs:
			if err := stream.Send(&api.SubscribeLogsMessage{Messages: []*api.LogMessage{m}}); err != nil {
				return err
			}
		case <-stream.Context().Done():
			return nil
		}
	}
}

func (f *fixture) Stats(ctx context.Context, _ *skep.StatsRequest) (*skep.StatsResponse, error) {
	if response := f.stats.Load(); response != nil {
		return response, nil
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func (f *fixture) ListDisks(_ context.Context, r *skep.ListDisksRequest) (*skep.ListDisksResponse, error) {
	if disk := f.disk.Load(); disk.GetNodeId() == r.NodeId {
		return &skep.ListDisksResponse{Disks: []*skep.EngineDisk{disk}}, nil
	}
	return nil, model.Errorf(model.NotFound, "node %s not found", r.NodeId)
}

// await follows the page at path until it contains each wanted text, and returns it.
func (f *fixture) await(path string, wanted ...string) string {
	f.t.Helper()
	next := f.stream(path)
	for e, open := next(); open; e, open = next() {
		if strings.Contains(e.HTML, wanted[0]) {
			f.inOrder(e.HTML, wanted...)
			return e.HTML
		}
	}
	f.t.Fatalf("%s ended without %q", path, wanted[0])
	return ""
}

// inOrder checks that page contains the wanted texts, one after the other.
func (f *fixture) inOrder(page string, wanted ...string) {
	f.t.Helper()
	rest := page
	for _, want := range wanted {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			f.t.Fatalf("%q is missing or out of order:\n%s", want, page)
		}
	}
}

func (f *fixture) create(objects ...store.Object) {
	f.t.Helper()
	for len(objects) > 0 {
		batch, _ := head(objects, 100)
		objects = objects[len(batch):]
		if err := f.store.Update(f.t.Context(), func(tx *store.Tx) error {
			for _, o := range batch {
				if err := tx.Create(o); err != nil {
					return err
				}
			}
			return nil
		}); err != nil {
			f.t.Fatal(err)
		}
	}
}

func (f *fixture) revoke() {
	f.t.Helper()
	if _, err := f.tokens.RevokeToken(f.t.Context(), &skep.RevokeDashboardTokenRequest{Id: "token"}); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) get(url, token string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(http.MethodGet, url, nil), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+token)
	f.handler.ServeHTTP(w, r)
	return w
}

// page returns the rendered page at path, and checks that it contains each wanted text.
func (f *fixture) page(path string, wanted ...string) string {
	f.t.Helper()
	w := f.get("http://localhost/data"+path, f.token)
	if w.Code != http.StatusOK {
		f.t.Fatalf("%s: status %d: %s", path, w.Code, w.Body)
	}
	for _, want := range wanted {
		if !strings.Contains(w.Body.String(), want) {
			f.t.Errorf("%s lacks %q:\n%.5000s", path, want, w.Body)
		}
	}
	return w.Body.String()
}

func newNode(id string) *api.Node {
	return &api.Node{
		Id: id, Spec: &api.NodeSpec{}, Status: &api.NodeStatus{State: api.NodeStatus_READY},
		Description: &api.NodeDescription{Hostname: "host-" + id, Resources: &api.Resources{NanoCpus: 4e9, MemoryBytes: 8 << 30}},
	}
}

func newService(name string, replicas int, env ...string) *api.Service {
	return &api.Service{Id: name, Spec: &api.ServiceSpec{
		Annotations: &api.Annotations{Name: name, Labels: map[string]string{}},
		Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: uint64(replicas)}},
		Task: &api.TaskSpec{
			Runtime:   &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "localhost:1/app", Env: env}},
			Resources: &api.ResourceRequirements{Reservations: &api.Resources{NanoCpus: 25e7, MemoryBytes: 1 << 30}},
		},
	}}
}

// newTask returns a task with the ID SERVICE-SLOT.
func newTask(svc *api.Service, slot int, node string, state api.TaskState, problem string) *api.Task {
	return &api.Task{
		Id: fmt.Sprintf("%s-%d", svc.Id, slot), ServiceId: svc.Id, ServiceAnnotations: svc.Spec.Annotations, Slot: uint64(slot), NodeId: node,
		Spec: svc.Spec.Task, DesiredState: api.TaskState_RUNNING, Status: &api.TaskStatus{State: state, Err: problem},
	}
}
