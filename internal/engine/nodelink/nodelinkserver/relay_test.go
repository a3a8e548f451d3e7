package nodelinkserver

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/state"
	"skep/model"
	"skep/rpc"
	"skep/store"
	"skep/store/collection"
)

// testStore holds the service "web" of the stack "shop", and "db" without a stack or tasks. The node
// "plain" has no swarmd.
func testStore(t *testing.T) *store.Store {
	t.Helper()
	node := func(id string, plugins ...*api.PluginDescription) *api.Node {
		return &api.Node{
			Id: id, Status: &api.NodeStatus{State: api.NodeStatus_READY, Addr: "192.0.2.7"},
			Description: &api.NodeDescription{Hostname: "host-" + id, Engine: &api.EngineDescription{Plugins: plugins}},
		}
	}
	task := func(id string, slot uint64, node string, state, desired api.TaskState) *api.Task {
		container := &api.TaskStatus_Container{Container: &api.ContainerStatus{ContainerId: strings.Repeat("ab", 32)}}
		return &api.Task{
			Id: id, ServiceId: "web", Slot: slot, NodeId: node, DesiredState: desired,
			Status: &api.TaskStatus{State: state, RuntimeStatus: container},
		}
	}
	service := func(name string, labels map[string]string) *api.Service {
		return &api.Service{Id: name, Spec: &api.ServiceSpec{Annotations: &api.Annotations{Name: name, Labels: labels}}}
	}
	const running = api.TaskState_RUNNING
	s := store.NewLocal(store.Config{Now: time.Now})
	err := s.Update(t.Context(), func(tx *store.Tx) (err error) {
		for _, o := range []store.Object{
			node("plain"), node("a", &api.PluginDescription{Type: "Runtime", Name: "process"}),
			service("web", map[string]string{model.StackLabel: "shop"}), service("db", nil),
			task("unreachable", 1, "plain", running, running),
			task("leaving", 2, "a", running, api.TaskState_SHUTDOWN),
			task("starting", 2, "a", api.TaskState_STARTING, running),
			task("failed", 3, "a", api.TaskState_FAILED, running),
			task("best", 4, "a", running, running),
			task("later", 5, "a", running, running),
		} {
			err = errors.Join(err, tx.Create(o))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestChoose(t *testing.T) {
	t.Parallel()
	s := testStore(t).Read()
	for instance, want := range map[string]string{
		"": "best", "1": "unreachable", "2": "starting", "3": "", "9": "",
		"host-plain": "unreachable", "a": "best", "leaving": "leaving", "5.later": "later",
	} {
		got, err := choose(s, &skep.TaskSelector{ServiceId: "web", Instance: instance})
		if got.task.GetId() != want || (want == "") != (model.KindOf(err) == model.NotFound) {
			t.Errorf("instance %q: got task %q and error %v, want %q", instance, got.task.GetId(), err, want)
		}
	}
}

func TestEngineWithoutSwarmdGetsAdvice(t *testing.T) {
	t.Parallel()
	target, _ := choose(testStore(t).Read(), &skep.TaskSelector{ServiceId: "web", Instance: "1"})
	err := new(Server).relay(t.Context(), session{target: target})
	for _, want := range []string{"swarmd --engine", "ssh -t 192.0.2.7 docker exec -it abababababab sh"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q lacks %q", err, want)
		}
	}
	target.task.Status.GetContainer().ContainerId = "a; echo"
	if advice := sshAdvice(target); advice != "" {
		t.Errorf("an invalid container ID led to %q", advice)
	}
}

func TestStatsHideOtherStacks(t *testing.T) {
	t.Parallel()
	s := testStore(t).Read()
	ci := &rights.Caller{Rights: &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{"shop"}}}
	if got, err := selectServices(s, ci, nil); err != nil || len(got) != 1 || got[0].GetId() != "web" {
		t.Errorf("got %v, %v", got, err)
	}
	if _, err := selectServices(s, ci, []string{"db"}); model.KindOf(err) != model.NotFound {
		t.Errorf("got %v", err)
	}
}

func TestMachineStats(t *testing.T) {
	t.Parallel()
	s, request := &Server{Store: testStore(t), Links: &Links{}}, &skep.StatsRequest{NodeIds: []string{"plain", "gone", "plain"}}
	got, err := s.Stats(t.Context(), request)
	if err != nil || len(got.Machines) != 0 || len(got.SilentNodes) != 1 || got.SilentNodes[0].Hostname != "host-plain" {
		t.Errorf("got %v, %v; want only that the node without a swarmd is silent", got, err)
	}
	for _, role := range []skep.Rights_Role{skep.Rights_READ, skep.Rights_DEPLOY} {
		ctx := rights.With(t.Context(), &rights.Caller{Rights: &skep.Rights{Role: role}})
		if _, err := s.Stats(ctx, request); model.KindOf(err) != model.Denied {
			t.Errorf("the role %v got %v", role, err)
		}
	}
	if _, err := s.Stats(t.Context(), &skep.StatsRequest{NodeIds: make([]string, maxMachines+1)}); model.KindOf(err) != model.Invalid {
		t.Errorf("too many nodes: got %v", err)
	}
}

func TestAudit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var entries int
		failure := errors.New("the log is full")
		s := &Server{Store: testStore(t), Audit: func(context.Context, string, string, string) error { entries++; return failure }}
		target, _ := choose(s.Store.Read(), &skep.TaskSelector{ServiceId: "web"})
		if err := s.relay(t.Context(), session{target: target, action: actionForward}); !errors.Is(err, failure) {
			t.Fatalf("an unrecorded session got %v", err)
		}
		failure, entries = nil, 0
		for i, step := range []struct {
			wait         time.Duration
			user, action string
			want         int
		}{
			{0, "ann", actionForward, 1}, {0, "ann", actionForward, 1}, {0, "ci", actionForward, 2},
			{0, "ann", actionExec, 3}, {0, "ann", actionExec, 4}, {auditInterval, "ann", actionForward, 5},
		} {
			time.Sleep(step.wait)
			s.audit(rights.With(t.Context(), rights.Admin(step.user)), step.action, forward{target: "web.4"})
			if entries != step.want {
				t.Fatalf("step %d: %d entries, want %d", i, entries, step.want)
			}
		}
	})
}

// attachStream is an Attach stream that presents a ticket and then ends.
type attachStream struct {
	skep.NodeLink_AttachServer
	node, ticket string
}

func (s attachStream) Context() context.Context {
	return rpc.WithCaller(context.Background(), rpc.Identity{NodeID: s.node})
}

func (s attachStream) Recv() (*skep.NodeMessage, error) {
	return &skep.NodeMessage{Message: &skep.NodeMessage_Ticket{Ticket: s.ticket}}, nil
}

func TestTicketIsForOneNodeAndOneUse(t *testing.T) {
	t.Parallel()
	l, done := NewLinks("m", "", nil), make(chan struct{})
	close(done)
	l.pending[ticket{"a", "secret"}] = pendingLink{attached: make(chan skep.NodeLink_AttachServer, 1), done: done}
	for _, try := range []struct {
		node, ticket string
		accepted     bool
	}{{"b", "secret", false}, {"a", "other", false}, {"a", "secret", true}, {"a", "secret", false}} {
		if err := l.Attach(attachStream{node: try.node, ticket: try.ticket}); (err == nil) != try.accepted {
			t.Errorf("%+v: got %v", try, err)
		}
	}
}

func TestSessionsAreRecordedDuringAHold(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		entries, failure := 0, error(nil)
		s := &Server{Store: testStore(t), Audit: func(context.Context, string, string, string) error { entries++; return failure }}
		s.HoldOf = func(snapshot *store.Snapshot, stack string) *skep.SiteHold {
			stored, _ := collection.SiteHolds().Get(snapshot, state.SiteHoldID(stack))
			return stored
		}
		hold := func(stack, id string) {
			t.Helper()
			begin := func(tx *store.Tx) error { return collection.SiteHolds().Put(tx, &skep.SiteHold{Stack: stack, Id: id}) }
			if err := s.Store.Update(t.Context(), begin); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		task := &api.Task{ServiceAnnotations: &api.Annotations{Name: "web", Labels: map[string]string{model.StackLabel: "shop"}}}
		connect := func() (context.Context, func() error) {
			t.Helper()
			ctx, stop, err := s.keepRecorded(t.Context(), session{target: placed{task: task}, action: actionForward})
			if err != nil {
				t.Fatal(err)
			}
			return ctx, stop
		}
		open, stop := connect()
		hold("blog", "1")
		hold("shop", "2")
		if entries != 2 {
			t.Errorf("an open connection has %d entries", entries)
		}
		if _, stop := connect(); stop() != nil || entries != 2 {
			t.Errorf("a second connection has led to %d entries", entries)
		}
		task = &api.Task{Id: "successor", ServiceAnnotations: task.ServiceAnnotations}
		if _, stop := connect(); stop() != nil || entries != 3 {
			t.Errorf("a connection to a new task has led to %d entries", entries)
		}
		failure = errors.New("no leader")
		hold("shop", "3")
		hasEnded := open.Err() != nil
		if !errors.Is(stop(), failure) || !hasEnded {
			t.Error("a connection that cannot be recorded goes on")
		}
	})
}
