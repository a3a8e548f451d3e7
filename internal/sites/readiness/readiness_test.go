package readiness_test

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/readiness"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

const (
	portLabel = "traefik.http.services.web.loadbalancer.server.port"
	running   = "RUNNING started"
	waiting   = "STARTING waiting for it to listen on port 80; it listens on no port"
)

// swarm has one paired node, and the service web of a project, to whose port 80 Traefik routes.
type swarm struct {
	t     *testing.T
	store *store.Store
	stop  func()

	mu      sync.Mutex
	sockets map[string]*skep.TaskSockets
	silent  bool
	reads   int
	// statuses holds what each task answers. older is set for a node that knows no direct requests.
	statuses map[string]uint32
	older    bool
	// targets holds the status at the end of the redirects of some tasks.
	targets map[string]uint32
	// busy is the task that uses the disk, and computing the one that uses only the processor.
	busy, computing string
	// stalled makes every request time out. Those to the task unreachable fail.
	stalled     bool
	unreachable string
}

func inSwarm(t *testing.T, test func(*swarm)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &swarm{t: t, store: store.NewLocal(store.Config{Now: time.Now}), sockets: map[string]*skep.TaskSockets{}, stop: func() {}}
		node := func(id string, r pair.Record) *api.Node {
			return pair.WithRecord(&api.Node{Id: id, Spec: &api.NodeSpec{}, Status: &api.NodeStatus{State: api.NodeStatus_READY}}, r)
		}
		labels := map[string]string{
			state.ComposeLabel: "true", model.StackLabel: "shop", "traefik.http.routers.web.rule": "Host(`shop.example`)", portLabel: "80",
		}
		web := &api.Service{Id: "web", Spec: &api.ServiceSpec{
			Annotations: &api.Annotations{Name: "web", Labels: labels},
			Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "web"}}},
		}}
		s.update(func(tx *store.Tx) error {
			return errors.Join(tx.Create(web),
				tx.Create(node("engine", pair.Record{Swarmd: "swarmd"})), tx.Create(node("swarmd", pair.Record{Engine: "engine"})))
		})
		s.elect()
		defer func() { s.stop() }()
		test(s)
	})
}

func (s *swarm) elect() {
	s.stop()
	ctx, cancel := context.WithCancel(s.t.Context())
	var leading sync.WaitGroup
	leading.Go(func() {
		_ = (&readiness.Watcher{Store: s.store, Ask: s.ask, Log: slog.New(slog.DiscardHandler)}).Run(ctx)
	})
	s.stop = func() {
		cancel()
		leading.Wait()
	}
}

func (s *swarm) ask(ctx context.Context, _ pair.Machine, m *skep.ManagerMessage) (*skep.NodeMessage, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads++
	if s.stalled {
		s.mu.Unlock()
		<-ctx.Done()
		s.mu.Lock()
		return nil, ctx.Err()
	}
	if s.silent || s.unreachable != "" && m.GetRequestSites().GetProxyTaskId() == s.unreachable {
		return nil, errors.New("no answer")
	}
	if r := m.GetReadCheck(); r != nil {
		check := &skep.NodeCheck{Output: map[string]string{"new": "connection refused"}[r.TaskId]}
		return &skep.NodeMessage{Message: &skep.NodeMessage_Check{Check: check}}, nil
	}
	if r := m.GetRequestSites(); r != nil {
		answers := &skep.NodeSiteAnswers{Direct: !s.older, Answers: []*skep.SiteAnswer{{Status: s.statuses[r.ProxyTaskId]}}}
		if status, redirects := s.targets[r.ProxyTaskId]; redirects {
			answers.Answers[0].Target = &skep.SiteAnswer{Status: status}
		}
		return &skep.NodeMessage{Message: &skep.NodeMessage_SiteAnswers{SiteAnswers: answers}}, nil
	}
	if slices.Contains(m.GetListSockets().TaskIds, s.busy) {
		before := s.sockets[s.busy]
		s.sockets[s.busy] = &skep.TaskSockets{Listening: before.Listening, Work: &skep.TaskWork{DiskBytes: before.Work.DiskBytes + 1<<20}}
	}
	if slices.Contains(m.GetListSockets().TaskIds, s.computing) {
		before := s.sockets[s.computing]
		cpu := durationpb.New(before.Work.Cpu.AsDuration() + time.Second)
		s.sockets[s.computing] = &skep.TaskSockets{Listening: before.Listening, Work: &skep.TaskWork{Cpu: cpu}}
	}
	return &skep.NodeMessage{Message: &skep.NodeMessage_Sockets{Sockets: &skep.NodeSockets{Tasks: maps.Clone(s.sockets)}}}, nil
}

// update writes, and lets the watcher react.
func (s *swarm) update(write func(*store.Tx) error) {
	s.t.Helper()
	if err := s.store.Update(s.t.Context(), write); err != nil {
		s.t.Fatal(err)
	}
	synctest.Wait()
}

func (s *swarm) edit(change func(*api.ServiceSpec)) {
	s.update(func(tx *store.Tx) error {
		web, _ := tx.Services.Get("web")
		web = proto.CloneOf(web)
		change(web.Spec)
		return tx.Update(web)
	})
}

func (s *swarm) listen(id string, addresses ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sockets[id] = &skep.TaskSockets{Listening: addresses, Work: &skep.TaskWork{}}
}

func (s *swarm) silence() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.silent = true
}

func (s *swarm) prepare(id string) {
	s.update(func(tx *store.Tx) error {
		web, _ := tx.Services.Get("web")
		return tx.Create(&api.Task{
			Id: id, ServiceId: "web", NodeId: "engine", Spec: web.Spec.Task, ServiceAnnotations: web.Spec.Annotations,
			Endpoint: &api.Endpoint{Ports: web.Spec.GetEndpoint().GetPorts()}, DesiredState: api.TaskState_RUNNING,
			Status: &api.TaskStatus{State: api.TaskState_ASSIGNED},
		})
	})
	s.report(id, api.TaskState_READY, "prepared")
}

func (s *swarm) start(id string, addresses ...string) {
	s.listen(id, addresses...)
	s.prepare(id)
	s.report(id, api.TaskState_RUNNING, "started")
}

func (s *swarm) report(id string, reached api.TaskState, message string) {
	s.update(func(tx *store.Tx) error {
		stored, _ := tx.Tasks.Get(id)
		status := &api.TaskStatus{State: reached, Message: message, Timestamp: timestamppb.Now(), AppliedAt: timestamppb.Now()}
		if t := readiness.TaskToStore(tx.Snapshot, stored, status); t != nil {
			return tx.Update(t)
		}
		return nil
	})
}

func (s *swarm) remove(id string) {
	s.update(func(tx *store.Tx) error {
		t, _ := tx.Tasks.Get(id)
		return tx.Delete(t)
	})
}

func (s *swarm) expect(after time.Duration, id, want string) *api.Task {
	s.t.Helper()
	<-time.After(after) // in fake time
	synctest.Wait()
	t, _ := s.store.Read().Tasks.Get(id)
	if got := t.Status.State.String() + " " + t.Status.Message; got != want {
		s.t.Fatalf("task %s: got %q, want %q", id, got, want)
	}
	return t
}

func TestTaskRunsOnceItListens(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.start("old", "0.0.0.0:80")
		s.start("new")
		began := time.Now()
		s.expect(time.Hour, "new", waiting)

		s.elect()
		s.report("new", api.TaskState_RUNNING, "started")
		s.listen("new", "127.0.0.1:80")
		held := s.expect(time.Second, "new", "STARTING waiting for it to listen on port 80; it listens only on 127.0.0.1:80")
		if since := model.StateChangedAt(held); !since.Equal(began) {
			s.t.Errorf("the deadline runs from %v, want %v", since, began)
		}

		s.listen("new", "[::]:80")
		ready := s.expect(time.Second, "new", running)
		if ranFor := time.Since(ready.Status.Timestamp.AsTime()); ranFor > time.Second {
			s.t.Errorf("%v count towards the monitor period", ranFor)
		}
		reads := s.reads
		s.report("new", api.TaskState_RUNNING, "started")
		if s.expect(time.Hour, "new", running) != ready || s.reads != reads {
			s.t.Error("a task that listens was written or read again")
		}
	})
}

func TestServiceThatNeverListenedIsNotHeld(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.start("old", "0.0.0.0:81")
		s.start("new")
		s.expect(0, "new", running)
	})
}

func TestRetryIsHeldWithoutTaskHistory(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.start("old", "0.0.0.0:80")
		s.prepare("crash")
		s.remove("old")
		s.report("crash", api.TaskState_FAILED, "started")
		s.start("retry")
		s.expect(time.Minute, "retry", waiting)
	})
}

func TestNewSpecDecides(t *testing.T) {
	published := func(ports ...uint32) func(*api.ServiceSpec) {
		return func(spec *api.ServiceSpec) {
			spec.Annotations.Labels["traefik.enable"] = "false"
			spec.Endpoint = &api.EndpointSpec{}
			for _, port := range ports {
				spec.Endpoint.Ports = append(spec.Endpoint.Ports, &api.PortConfig{TargetPort: port})
			}
		}
	}
	label := func(key, value string) func(*api.ServiceSpec) {
		return func(spec *api.ServiceSpec) { spec.Annotations.Labels[key] = value }
	}
	withCheck := func(spec *api.ServiceSpec) {
		spec.Task.GetContainer().Healthcheck = &api.HealthConfig{Test: []string{"CMD", "true"}}
	}
	for name, c := range map[string]struct {
		change func(*api.ServiceSpec)
		want   string
	}{
		"new routed port":    {label(portLabel, "81"), running},
		"wrong routed port":  {label(portLabel, "82"), "STARTING waiting for it to listen on port 82; it listens only on 0.0.0.0:81"},
		"one published port": {published(443, 81), running},
		"no published port":  {published(443, 80), "STARTING waiting for it to listen on port 80 or 443; it listens only on 0.0.0.0:81"},
		"no port":            {published(), running},
		"health check":       {withCheck, running},
		"check turned off":   {label(state.SiteCheckLabel, "off"), running},
		"stack file":         {label(state.ComposeLabel, ""), running},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, func(s *swarm) {
				s.start("old", "0.0.0.0:80")
				s.edit(c.change)
				s.start("new", "0.0.0.0:81")
				s.expect(time.Second, "new", c.want)
			})
		})
	}
}

func TestTurningTheCheckOffEndsTheWait(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.start("old", "0.0.0.0:80")
		s.start("new")
		s.edit(func(spec *api.ServiceSpec) { spec.Annotations.Labels[state.SiteCheckLabel] = "off" })
		s.expect(time.Second, "new", running)
	})
}

func TestSilentNodeBlocksOnlyATaskThatWasSeenNotToListen(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.start("old", "0.0.0.0:80")
		s.start("bad")
		s.silence()
		s.start("unseen")
		s.expect(time.Minute, "unseen", running)
		s.expect(0, "bad", waiting)
		s.remove("old")
		s.remove("unseen")
		s.expect(time.Second, "bad", running)
	})
}

func TestRouterWithRedirectIsAwaited(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.edit(func(spec *api.ServiceSpec) {
			spec.Annotations.Labels["traefik.http.routers.web.middlewares"] = "www"
			spec.Annotations.Labels["traefik.http.middlewares.www.redirectregex.regex"] = "^https://www"
		})
		s.start("old", "0.0.0.0:80")
		s.start("new")
		s.expect(time.Minute, "new", waiting)
	})
}

func TestRestartNeedsOnlyOneRoutedPort(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.start("old", "0.0.0.0:80")
		s.edit(func(spec *api.ServiceSpec) {
			spec.Annotations.Labels["traefik.tcp.routers.ssh.rule"] = "HostSNI(`*`)"
			spec.Annotations.Labels["traefik.tcp.services.ssh.loadbalancer.server.port"] = "22"
		})
		s.start("new", "0.0.0.0:80")
		s.expect(time.Minute, "new", "STARTING waiting for it to listen on port 22 and 80; it listens only on 0.0.0.0:80")
		s.remove("old")
		s.expect(time.Second, "new", running)
	})
}
