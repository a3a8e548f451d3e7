package hostsettings

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

const stick = state.Need("device /dev/stick")

// swarm is a leader with one paired machine, whose engine is the node "engine".
type swarm struct {
	t     *testing.T
	store *store.Store
	stop  func()

	mu        sync.Mutex
	unplugged bool
	isOld     bool
	failure   error
	refusal   string
	taken     []*skep.LocalNetwork
	client    skep.NodeHostReply_Client
	recreated []*skep.ContainerExchange
	limited   []*skep.ContainerLimits
	cleanup   *skep.HostCleanup
	// stalled holds back the recreation of a task, or with "" the clean-up, until its channel is closed.
	stalled map[string]chan struct{}
}

func inSwarm(t *testing.T, test func(*testing.T, *swarm)) {
	synctest.Test(t, func(t *testing.T) {
		s := &swarm{t: t, store: store.NewLocal(store.Config{Now: time.Now}), stop: func() {}}
		ready := &api.NodeStatus{State: api.NodeStatus_READY}
		s.create(pair.WithRecord(&api.Node{Id: "engine", Status: ready}, pair.Record{Swarmd: "swarmd"}))
		s.create(pair.WithRecord(&api.Node{Id: "swarmd", Status: ready}, pair.Record{Engine: "engine"}))
		s.lead()
		defer func() { s.stop() }()
		test(t, s)
	})
}

// lead replaces the leader.
func (s *swarm) lead() {
	s.stop()
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = (&Coordinator{Store: s.store, Ask: s.ask, Log: slog.New(slog.DiscardHandler)}).Run(ctx) })
	s.stop = func() { cancel(); running.Wait() }
}

func (s *swarm) ask(ctx context.Context, _ pair.Machine, m *skep.ManagerMessage) (*skep.NodeMessage, error) {
	s.stall(ctx, m.GetHost())
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure != nil {
		return nil, s.failure
	}
	reply := &skep.NodeHostReply{}
	switch step := m.GetHost().GetStep().(type) {
	case *skep.NodeHostRequest_Survey:
		if s.unplugged {
			reply.Lacking = []string{string(stick)}
		}
		if s.isOld {
			reply.Lacking = append(reply.Lacking, string(state.NeedLimits))
		}
	case *skep.NodeHostRequest_Exchange:
		s.recreated, reply.Refusal = append(s.recreated, step.Exchange), s.refusal
		reply.Networks = s.taken
	case *skep.NodeHostRequest_Limit:
		s.limited, reply.Refusal = append(s.limited, step.Limit), s.refusal
	case *skep.NodeHostRequest_Start:
		reply.Client = s.client
	case *skep.NodeHostRequest_Cleanup:
		s.cleanup = step.Cleanup
	}
	return &skep.NodeMessage{Message: &skep.NodeMessage_Host{Host: reply}}, nil
}

// after changes the machine, and lets the leader notice.
func (s *swarm) after(change func()) {
	s.mu.Lock()
	change()
	s.mu.Unlock()
	<-time.After(2 * surveyInterval) // in fake time
	synctest.Wait()
}

func (s *swarm) write(f func(*store.Tx) error) {
	s.t.Helper()
	if err := s.store.Update(s.t.Context(), f); err != nil {
		s.t.Fatal(err)
	}
	synctest.Wait()
}

func (s *swarm) create(o store.Object) { s.write(func(tx *store.Tx) error { return tx.Create(o) }) }

func (s *swarm) task(id string) *api.Task {
	t, _ := s.store.Read().Tasks.Get(id)
	return t
}

func (s *swarm) edit(id string, change func(*api.Task)) {
	s.write(func(tx *store.Tx) error {
		t, _ := tx.Tasks.Get(id)
		t = proto.CloneOf(t)
		change(t)
		return tx.Update(t)
	})
}

// report is what the dispatcher does with a status.
func (s *swarm) report(id string, reached api.TaskState) {
	s.edit(id, func(t *api.Task) {
		if status := StatusToStore(t, &api.TaskStatus{State: reached}); status != nil {
			t.Status = status
		}
	})
}

// deploy creates a pinned service, and a task of it whose placeholder the engine has prepared.
func (s *swarm) deploy(name string, h state.HostSettings) {
	c := &api.ContainerSpec{Image: "image"}
	state.SetHostSettings(c, h)
	spec := &api.ServiceSpec{Annotations: &api.Annotations{Name: name}, Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}}}
	pin.Add(spec.Task, "engine")
	s.create(&api.Service{Id: name, Spec: spec})
	s.addTask(name, name+"1")
}

func (s *swarm) addTask(service, id string) {
	svc, _ := s.store.Read().Services.Get(service)
	network := &api.Network{Id: "net", Spec: &api.NetworkSpec{Annotations: &api.Annotations{Name: "back"}}}
	s.create(&api.Task{
		Id: id, ServiceId: service, Slot: 1, NodeId: "engine", Spec: svc.Spec.Task, ServiceAnnotations: svc.Spec.Annotations,
		DesiredState: api.TaskState_RUNNING, Status: &api.TaskStatus{State: api.TaskState_ASSIGNED},
		Networks: []*api.NetworkAttachment{{Network: network, Addresses: []string{"10.0.0.5/24"}}},
	})
	s.report(id, api.TaskState_READY)
}

// expect compares a task's state, what its engine is told, and its error or stop reason.
func (s *swarm) expect(id, want string) {
	s.t.Helper()
	t := s.task(id)
	got := strings.TrimSpace(fmt.Sprint(t.Status.State, " told ", state.DesiredOnNode(t), " ", t.Status.Err, state.StopText(t)))
	if got != want {
		s.t.Errorf("task %s: got %q, want %q", id, got, want)
	}
}

var withStick = state.HostSettings{Devices: []state.Device{{Source: "/dev/stick", Target: "/dev/stick", Permissions: "rwm"}}}

func TestTaskWaitsForSwarmdAndItsDevice(t *testing.T) {
	t.Parallel()
	inSwarm(t, func(t *testing.T, s *swarm) {
		s.after(func() { s.failure = errors.New("no link") })
		s.deploy("hub", withStick)
		s.expect("hub1", "PREPARING told READY swarmd on node engine has not applied its host settings: no link")
		s.after(func() { s.failure, s.unplugged = nil, true })
		s.lead()
		s.report("hub1", api.TaskState_READY)
		s.expect("hub1", "PREPARING told READY node engine lacks device /dev/stick")
		s.after(func() { s.unplugged = false })
		s.expect("hub1", "READY told RUNNING")
		if len(s.recreated) != 1 || !slices.Contains(s.recreated[0].Endpoints[0].Aliases, "tasks.hub") {
			t.Errorf("got the exchanges %v", s.recreated)
		}
	})
}

func TestRefusedTaskNeverStarts(t *testing.T) {
	t.Parallel()
	inSwarm(t, func(t *testing.T, s *swarm) {
		s.after(func() { s.refusal = "invalid rule" })
		s.deploy("hub", withStick)
		s.expect("hub1", "REJECTED told READY invalid rule")
		if want := (&skep.HostCleanup{Ended: []string{"hub1"}}); !proto.Equal(s.cleanup, want) {
			t.Errorf("got the clean-up %v, want %v", s.cleanup, want)
		}
	})
}

func TestNodeKeepsUnpluggedDeviceOnlyForItsServices(t *testing.T) {
	t.Parallel()
	inSwarm(t, func(t *testing.T, s *swarm) {
		s.deploy("hub", withStick)
		s.report("hub1", api.TaskState_RUNNING)
		spec := s.task("hub1").Spec
		engine := func() *api.Node { n, _ := s.store.Read().Nodes.Get("engine"); return n }
		s.after(func() { s.unplugged = true })
		s.expect("hub1", "RUNNING told RUNNING")
		if !model.Suits(engine(), spec) || !slices.Equal(pair.LacksNow(engine(), spec), []state.Need{stick}) {
			t.Errorf("while it is unplugged: got %+v", pair.RecordOf(engine()).Needs)
		}
		s.after(func() { s.unplugged = false })
		s.expect("hub1", "RUNNING told SHUTDOWN device /dev/stick was missing and has returned")

		s.write(func(tx *store.Tx) error { svc, _ := tx.Services.Get("hub"); return tx.Delete(svc) })
		s.after(func() { s.unplugged = true })
		if model.Suits(engine(), spec) {
			t.Errorf("without a service that stays: got %+v", pair.RecordOf(engine()).Needs)
		}
	})
}

func TestAttachmentHasTheAddressOnlyWhileItsTaskStarts(t *testing.T) {
	t.Parallel()
	inSwarm(t, func(t *testing.T, s *swarm) {
		s.deploy("hub", withStick)
		request := func(node, address string) *api.Task {
			return &api.Task{Id: "attachment", NodeId: node, Status: &api.TaskStatus{}, Spec: &api.TaskSpec{
				Networks: []*api.NetworkAttachmentConfig{{Target: "net", Addresses: []string{address}}},
			}}
		}
		if Attachment(s.store.Read(), request("other", "10.0.0.5")) || Attachment(s.store.Read(), request("engine", "10.0.0.6")) {
			t.Error("another node or another address was accepted")
		}
		own := request("engine", "10.0.0.5")
		if !Attachment(s.store.Read(), own) {
			t.Fatal("the task's own address was refused")
		}
		s.create(own)
		if s.task("attachment") == nil {
			t.Error("the attachment was deleted before the task ran")
		}
		s.report("hub1", api.TaskState_RUNNING)
		if s.task("attachment") != nil || Attachment(s.store.Read(), request("engine", "10.0.0.5")) {
			t.Error("the address of a running task has an attachment")
		}
	})
}

func TestClientFollowsItsOwner(t *testing.T) {
	t.Parallel()
	inSwarm(t, func(t *testing.T, s *swarm) {
		s.deploy("app", state.HostSettings{NetworkOf: "vpn"})
		s.expect("app1", "PREPARING told READY service vpn, whose network it uses, has no task on this node")
		s.deploy("vpn", state.HostSettings{SharesNetwork: true})
		s.expect("app1", "READY told READY")
		if x := s.recreated[1]; x.NetworkOf != "vpn.1.vpn1" || len(x.Endpoints) > 0 {
			t.Errorf("got the exchange %v", x)
		}
		s.after(func() { s.client = skep.NodeHostReply_STARTING })
		s.lead()
		s.report("app1", api.TaskState_READY)
		s.expect("app1", "STARTING told READY")
		s.after(func() { s.client = skep.NodeHostReply_STARTED })
		s.expect("app1", "STARTING told RUNNING")
		s.report("app1", api.TaskState_RUNNING)

		// It is stopped even while swarmd is down.
		s.after(func() { s.failure = errors.New("no link") })
		s.report("vpn1", api.TaskState_FAILED)
		s.expect("app1", "RUNNING told SHUTDOWN the task of vpn whose network it used has ended")
		s.after(func() { s.failure, s.client = nil, skep.NodeHostReply_UNHEALTHY })
		s.addTask("vpn", "vpn2")
		s.addTask("app", "app2")
		s.expect("app2", "FAILED told READY "+state.UnhealthyError)
		if owner := state.NetworkOwner(s.task("app2")); owner != "vpn2" {
			t.Errorf("got the owner %q", owner)
		}
	})
}

func TestPreparedClientWaitsForItsDisk(t *testing.T) {
	t.Parallel()
	inSwarm(t, func(t *testing.T, s *swarm) {
		s.deploy("vpn", state.HostSettings{SharesNetwork: true})
		s.deploy("app", state.HostSettings{NetworkOf: "vpn"})
		engine, _ := s.store.Read().Nodes.Get("engine")
		reason := claims.UnmountedError(s.store.Read(), engine, &skep.UnmountedFolder{Path: "/media/app", MountPoint: "/media"})
		s.edit("app1", func(t *api.Task) { t.Status.Err = reason })
		s.after(func() { s.client = skep.NodeHostReply_STARTED })
		s.expect("app1", "READY told READY "+reason)
		s.edit("app1", func(t *api.Task) { t.Status.Err = "" })
		s.expect("app1", "READY told RUNNING")
	})
}

func TestOwnerGetsNoSecondReplica(t *testing.T) {
	t.Parallel()
	scaled := func(h state.HostSettings, replicas uint64) *api.ServiceSpec {
		c := &api.ContainerSpec{}
		state.SetHostSettings(c, h)
		return &api.ServiceSpec{
			Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}},
			Mode: &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: replicas}},
		}
	}
	owner := state.HostSettings{SharesNetwork: true}
	for _, c := range []struct {
		settings state.HostSettings
		from, to uint64
		refused  bool
	}{
		{owner, 1, 2, true}, {owner, 0, 2, true}, {owner, 2, 3, true},
		{owner, 1, 0, false}, {owner, 0, 1, false}, {owner, 2, 2, false}, {owner, 3, 2, false},
		{state.HostSettings{NetworkOf: "vpn"}, 1, 2, false},
	} {
		old, spec := scaled(c.settings, c.from), scaled(c.settings, c.to)
		if err := CheckScale(t.Context(), old, spec); (err != nil) != c.refused {
			t.Errorf("%v from %d to %d: got %v", c.settings, c.from, c.to, err)
		}
		if err := CheckScale(Allow(t.Context()), old, spec); err != nil {
			t.Errorf("an undo cannot bring %d replicas back: %v", c.to, err)
		}
	}
}

func TestOnlyProjectsWriteSettings(t *testing.T) {
	t.Parallel()
	specWith := func(h state.HostSettings) *api.ServiceSpec {
		c := &api.ContainerSpec{}
		state.SetHostSettings(c, h)
		return &api.ServiceSpec{Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}}}
	}
	device, root, ctx := specWith(withStick), specWith(state.HostSettings{Privileged: true}), t.Context()
	if CheckWrite(ctx, nil, device) == nil || CheckWrite(ctx, device, root) == nil {
		t.Error("a label gave a service host settings")
	}
	if err := errors.Join(CheckWrite(ctx, device, device), CheckWrite(Allow(ctx), device, root)); err != nil {
		t.Error(err)
	}
}
