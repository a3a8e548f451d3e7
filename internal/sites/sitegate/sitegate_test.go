package sitegate_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/sites/readiness"
	"skep/internal/sites/routing"
	"skep/internal/sites/site"
	"skep/internal/sites/sitecheck"
	"skep/internal/sites/sitegate"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const routerRule = "traefik.http.routers.x-skep-web.rule"

// swarm has one paired node, which runs Traefik and the task "old" of the site web.
type swarm struct {
	t      *testing.T
	store  *store.Store
	deploy *skep.StackDeploy
	stop   func()

	mu sync.Mutex
	node
	requests int
}

// node is what the node answers. A status of 0 is a closed connection.
type node struct {
	task, proxy              skep.SiteAnswer
	delay                    time.Duration
	silent, closed, outlived bool
	// slowHost answers well after two seconds.
	slowHost string
}

func inSwarm(t *testing.T, test func(*swarm)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &swarm{t: t, store: store.NewLocal(store.Config{Now: time.Now}), stop: func() {}}
		machine := func(id string, r pair.Record) *api.Node {
			return pair.WithRecord(&api.Node{Id: id, Spec: &api.NodeSpec{}, Status: &api.NodeStatus{State: api.NodeStatus_READY}}, r)
		}
		file := &api.ConfigSpec{Annotations: &api.Annotations{Name: "file"}, Data: []byte("http:\n  " + site.WaitingDeclaration)}
		s.update(func(tx *store.Tx) error {
			return errors.Join(
				tx.Create(machine("engine", pair.Record{Swarmd: "swarmd"})), tx.Create(machine("swarmd", pair.Record{Engine: "engine"})),
				tx.Create(&api.Config{Id: "file", Spec: file}), featuregate.RecordRelease(tx))
		})
		s.addService("proxy", "proxy-1", nil, &api.ContainerSpec{
			Image: "traefik:v3",
			Args: []string{
				"--providers.swarm.refreshSeconds=1", "--providers.providersThrottleDuration=100ms", "--providers.file.filename=/file",
				"--entrypoints.https.address=:443",
			},
			Configs: []*api.ConfigReference{{ConfigId: "file", Target: &api.ConfigReference_File{File: &api.FileTarget{Name: "/file"}}}},
		})
		s.addService("web", "old", map[string]string{
			model.StackLabel: "shop", state.ComposeLabel: "true", routerRule: "Host(`shop.example`)",
			"traefik.http.services.x-skep-web.loadbalancer.server.port": "80",
		}, &api.ContainerSpec{Image: "web"})
		wait(time.Hour)
		web, _ := site.ServiceOf(s.store.Read(), s.web())
		baseline := &skep.SiteBaseline{TaskStatus: 200, ProxyStatus: 200, Request: web.Sites[0].Request().Sum}
		s.deploy = &skep.StackDeploy{
			Id: "d", Stack: "shop", StartedAt: timestamppb.Now(), Phase: skep.StackDeploy_WRITING, Options: &skep.DeployOptions{Atomic: true},
			Services: []*skep.DeployedService{{Name: "web", Action: skep.StackChange_UPDATE, Changed: true}},
			Sites:    []*skep.AwaitedSite{{Service: "web", Host: "shop.example", Baseline: baseline}},
		}
		defer func() { s.stop() }()
		test(s)
	})
}

func wait(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (s *swarm) update(write func(*store.Tx) error) {
	s.t.Helper()
	if err := s.store.Update(s.t.Context(), write); err != nil {
		s.t.Fatal(err)
	}
}

func (s *swarm) addService(name, taskID string, labels map[string]string, c *api.ContainerSpec) {
	spec := &api.ServiceSpec{
		Annotations: &api.Annotations{Name: name, Labels: labels},
		Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 1}},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}, Networks: []*api.NetworkAttachmentConfig{{Target: "proxy"}}},
	}
	s.update(func(tx *store.Tx) error { return tx.Create(&api.Service{Id: name, Spec: spec}) })
	s.start(name, taskID)
}

// start stores a task as the dispatcher does, and makes it ready.
func (s *swarm) start(service, id string) {
	s.update(func(tx *store.Tx) error {
		svc, _ := tx.Services.Get(service)
		t := &api.Task{
			Id: id, ServiceId: service, NodeId: "engine", Spec: svc.Spec.Task, ServiceAnnotations: svc.Spec.Annotations,
			DesiredState: api.TaskState_RUNNING,
		}
		t = readiness.TaskToStore(tx.Snapshot, t, &api.TaskStatus{State: api.TaskState_STARTING})
		t.Status = &api.TaskStatus{State: api.TaskState_RUNNING, AppliedAt: timestamppb.Now()}
		return tx.Create(t)
	})
}

func (s *swarm) editTask(id string, edit func(*api.Task)) {
	s.update(func(tx *store.Tx) error {
		t, _ := tx.Tasks.Get(id)
		t = proto.CloneOf(t)
		edit(t)
		return tx.Update(t)
	})
}

func (s *swarm) web() *api.Service {
	web, _ := s.store.Read().Services.Get("web")
	return web
}

func (s *swarm) storeDeploy(phase skep.StackDeploy_Phase) {
	s.deploy.Phase = phase
	s.update(func(tx *store.Tx) error { return collection.Deploys().Put(tx, s.deploy) })
}

func (s *swarm) begin() {
	sitegate.Choose(s.deploy, s.store.Read(), nil, []string{"web"})
	s.storeDeploy(skep.StackDeploy_WRITING)
	s.elect()
}

func (s *swarm) signal(id string) {
	s.editTask(id, func(t *api.Task) {
		t.DesiredState = api.TaskState_SHUTDOWN
		state.SetStopped(t, state.Stop{Code: state.StopUpdated})
		state.SetDirectStopBegan(t, time.Now())
	})
}

func (s *swarm) replace(old, next string) {
	s.signal(old)
	s.editTask(old, func(t *api.Task) { t.Status.State = api.TaskState_SHUTDOWN })
	s.start("web", next)
}

// elect replaces the leader.
func (s *swarm) elect() {
	s.stop()
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { (&sitegate.Watcher{Store: s.store, Ask: s.ask, Log: slog.New(slog.DiscardHandler)}).Run(ctx) })
	s.stop = func() { cancel(); running.Wait() }
}

func (s *swarm) set(edit func(*node)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	edit(&s.node)
}

func answers(status uint32) func(*node) { return func(n *node) { n.task.Status = status } }

func (s *swarm) ask(ctx context.Context, _ pair.Machine, m *skep.ManagerMessage) (*skep.NodeMessage, error) {
	r := m.GetRequestSites()
	s.mu.Lock()
	answer, delay, silent, closed, outlived := proto.CloneOf(&s.task), s.delay, s.silent, s.closed, s.outlived
	if r != nil && !r.Direct {
		answer = proto.CloneOf(&s.proxy)
	}
	if len(r.GetRequests()) == 1 && r.Requests[0].Host == s.slowHost {
		answer, delay = &skep.SiteAnswer{Status: 200}, 2*time.Second
	}
	s.requests += len(r.GetRequests())
	s.mu.Unlock()
	if silent {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if r == nil {
		sockets := &skep.NodeSockets{Tasks: map[string]*skep.TaskSockets{}}
		if !closed {
			sockets.Tasks[m.GetListSockets().TaskIds[0]] = &skep.TaskSockets{Listening: []string{"0.0.0.0:80"}, OutlivedSignal: outlived}
		}
		return &skep.NodeMessage{Message: &skep.NodeMessage_Sockets{Sockets: sockets}}, nil
	}
	if delay > r.Timeout.AsDuration() {
		answer, delay = &skep.SiteAnswer{}, r.Timeout.AsDuration()
	}
	<-time.After(delay)
	reply := &skep.NodeSiteAnswers{Answers: []*skep.SiteAnswer{answer}, Direct: r.Direct}
	return &skep.NodeMessage{Message: &skep.NodeMessage_SiteAnswers{SiteAnswers: reply}}, nil
}

// expect compares the route that Traefik gets after some time.
func (s *swarm) expect(after time.Duration, want string) {
	s.t.Helper()
	wait(after)
	route := routing.Of(s.store.Read(), s.web(), time.Now())
	words := []string{[]string{"direct", "waiting", "unavailable", "held"}[route.Kind]}
	for _, t := range route.Tasks {
		words = append(words, t.Id)
	}
	if route.Gate != nil {
		words = append(words, map[bool]string{true: "open", false: "closed"}[route.Gate.Open])
	}
	if got := strings.Join(words, " "); got != want {
		s.t.Fatalf("after %v, the route is %q, want %q", after, got, want)
	}
}

func (s *swarm) checker() *sitecheck.Server {
	return sitecheck.New(sitecheck.Config{Store: s.store, Ask: s.ask, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
}

func TestWhatOpensTheGate(t *testing.T) {
	const moment = 10 * time.Millisecond
	for name, c := range map[string]struct {
		node      func(*node)
		closedFor time.Duration
	}{
		"a good answer":       {node: func(n *node) { n.task.Status, n.delay = 200, time.Second }, closedFor: time.Second},
		"a login":             {node: func(n *node) { n.task.Status, n.delay = 401, time.Second }, closedFor: time.Second},
		"a slow page":         {node: func(n *node) { n.delay = time.Hour }, closedFor: 3 * time.Second},
		"a silent node":       {node: func(n *node) { n.silent = true }, closedFor: 15 * time.Second},
		"500":                 {node: answers(500), closedFor: 75 * time.Second},
		"its own timeout":     {node: func(n *node) { n.task.Status, n.delay = 500, 2*time.Second }, closedFor: 8 * time.Second},
		"a slow 500":          {node: func(n *node) { n.task.Status, n.delay = 500, 900*time.Millisecond }, closedFor: 75 * time.Second},
		"a new 404":           {node: answers(404), closedFor: 75 * time.Second},
		"a closed connection": {node: answers(0), closedFor: 75 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, func(s *swarm) {
				s.set(c.node)
				s.begin()
				s.expect(time.Second, "direct old")
				s.replace("old", "new")
				s.expect(c.closedFor-moment, "waiting closed")
				s.expect(2*moment, "direct new open")
				s.expect(3*time.Minute, "direct new")
			})
		})
	}
}

func TestGateStaysClosedAfterSingleSlowFailures(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.set(func(n *node) { n.task.Status, n.delay = 500, 2*time.Second })
		s.begin()
		s.replace("old", "broken")
		for range 3 {
			wait(1500 * time.Millisecond) // one slow request has begun
			s.set(func(n *node) { n.delay = 0 })
			s.expect(10*time.Second, "waiting closed")
			s.set(func(n *node) { n.delay = 2 * time.Second })
		}
	})
}

func TestGateStaysClosedWhileWorkersWarmUp(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.set(func(n *node) { n.task.Status, n.delay = 500, time.Second })
		s.begin()
		s.replace("old", "broken")
		s.expect(5*time.Second, "waiting closed") // three requests have failed
		s.set(func(n *node) { n.delay = 0 })
		s.expect(20*time.Second, "waiting closed")
	})
}

func TestSlowSiteOpensNoGateForABrokenOne(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		web := proto.CloneOf(s.web())
		web.Spec.Annotations.Labels["traefik.http.routers.slow.rule"] = "Host(`slow.example`)"
		s.update(func(tx *store.Tx) error { return tx.Update(web) })
		s.deploy.Sites = nil
		for _, st := range site.SitesOf(web.Spec) {
			baseline := &skep.SiteBaseline{TaskStatus: 200, ProxyStatus: 200, Request: st.Request().Sum}
			s.deploy.Sites = append(s.deploy.Sites, &skep.AwaitedSite{Service: "web", Host: st.Host, Baseline: baseline})
		}
		s.set(func(n *node) { n.task.Status, n.slowHost = 500, "slow.example" })
		s.begin()
		s.replace("old", "new")
		s.expect(30*time.Second, "waiting closed")
		if s.requests > 24 {
			s.t.Errorf("got %d requests, so the slow site was not awaited", s.requests)
		}
		s.set(answers(200))
		s.expect(6*time.Second, "direct new open")
	})
}

func TestOldTaskServesWhileOneOfSeveralProxiesIsSlow(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		check := func(result state.RouteState) {
			s.editTask("old", func(t *api.Task) {
				state.SetRouteCheck(t, state.RouteCheck{Marker: site.WaitingMarker(t), State: result})
			})
		}
		s.begin()
		s.editTask("old", func(t *api.Task) {
			t.DesiredState = api.TaskState_SHUTDOWN
			state.SetStopped(t, state.Stop{Code: state.StopUpdated})
			state.SetWithdrawn(t, time.Now())
		})
		check(state.RouteAwaited)
		s.expect(4*time.Second, "waiting old closed")
		s.expect(time.Second, "waiting old closed") // the only proxy is the slow one
		s.start("proxy", "proxy-2")
		s.expect(0, "waiting old open")
		check(state.RouteHidden) // the last stop delay lets the proxies close the gate
		s.expect(0, "waiting old closed")
	})
}

func TestGateStaysClosedThroughTheUndoAndANewLeader(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.set(answers(500))
		s.begin()
		s.replace("old", "broken")
		s.expect(10*time.Second, "waiting closed")
		if s.requests > 20 {
			s.t.Errorf("the broken task has got %d requests in ten seconds", s.requests)
		}
		s.elect()
		s.storeDeploy(skep.StackDeploy_UNDOING)
		s.signal("broken")
		s.expect(5*time.Second, "waiting closed") // it ignores its signal
		s.replace("broken", "restored")
		s.expect(time.Second, "waiting closed")
		s.set(answers(200))
		s.expect(time.Second, "direct restored open")
	})
}

func TestEndOfTheDeployOpensTheGateWithoutALeader(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.set(answers(500))
		s.begin()
		s.replace("old", "broken")
		s.expect(time.Second, "waiting closed")
		s.stop()
		s.storeDeploy(skep.StackDeploy_ENDED)
		s.expect(0, "direct broken open")
		s.expect(time.Minute, "direct broken")
		s.replace("broken", "restarted")
		s.expect(0, "direct restarted")
	})
}

func TestOldTaskThatIgnoresItsSignalKeepsItsVisitors(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.begin()
		s.signal("old")
		s.expect(2500*time.Millisecond, "waiting old closed")
		s.expect(time.Second, "waiting old open")
		s.elect()
		s.expect(4*time.Second, "waiting old open")
		s.expect(time.Second, "waiting old closed")
	})
}

func TestOldTaskGetsItsVisitorsBackWhenItsNodeSaysSo(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.begin()
		s.signal("old")
		s.expect(1200*time.Millisecond, "waiting old closed")
		s.set(func(n *node) { n.outlived = true })
		s.expect(100*time.Millisecond, "waiting old open")
	})
}

func TestOldTaskThatFinishesItsRequestsGetsNoMore(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.set(func(n *node) { n.closed = true })
		s.begin()
		s.signal("old")
		s.expect(5*time.Second, "waiting old closed")
	})
}

func TestSiteCanFailButNotPassBehindTheGate(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.begin()
		s.stop()
		s.replace("old", "new")
		for _, status := range []uint32{200, 500} {
			s.set(answers(status))
			seen := s.checker().Check(s.t.Context(), s.store.Read(), s.deploy.Sites)[0]
			broken := status == 500
			if seen.TaskErrs != broken || seen.ProxySilent == broken || seen.Site.Result == skep.CheckedSite_PASSES {
				s.t.Errorf("for the status %d, got %+v", status, seen)
			}
		}
		if s.requests != 2 {
			s.t.Errorf("got %d requests, want only the two for the task", s.requests)
		}
	})
}

func TestOnlyAProxyWithItsOwn404CanGate(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		for _, fault := range []skep.SiteFault{skep.SiteFault_SITE_FAULT_NO_ROUTER, skep.SiteFault_SITE_FAULT_NONE, skep.SiteFault_SITE_FAULT_REFUSED} {
			s.set(func(n *node) { n.proxy.Fault = fault })
			names := s.checker().Gateable(s.t.Context(), slices.Collect(s.store.Read().Services.All()))
			if slices.Equal(names, []string{"web"}) != (fault == skep.SiteFault_SITE_FAULT_NO_ROUTER) {
				s.t.Errorf("for %v, got %q", fault, names)
			}
		}
	})
}

func TestNoGateWhileAnyTraefikCannotBeAsked(t *testing.T) {
	inSwarm(t, func(s *swarm) {
		s.set(func(n *node) { n.proxy.Fault = skep.SiteFault_SITE_FAULT_NO_ROUTER })
		s.addService("other", "other-1", nil, &api.ContainerSpec{Image: "traefik:v3", Args: []string{"--providers.swarm.refreshSeconds=1"}})
		s.editTask("other-1", func(t *api.Task) { t.NodeId = "unpaired" })
		s.update(func(tx *store.Tx) error {
			other, _ := tx.Services.Get("other")
			other = proto.CloneOf(other)
			other.Spec.Task.Networks[0].Target = "elsewhere"
			return errors.Join(tx.Update(other),
				tx.Create(&api.Node{Id: "unpaired", Spec: &api.NodeSpec{}, Status: &api.NodeStatus{State: api.NodeStatus_READY}}))
		})
		if own := site.HoldMarker(s.store.Read(), s.web(), nil); own.Unasked || site.GateMarker(s.store.Read(), s.web()) == nil {
			s.t.Fatal("the other Traefik counts as a proxy of the site")
		}
		if names := s.checker().Gateable(s.t.Context(), []*api.Service{s.web()}); len(names) > 0 {
			s.t.Errorf("got %q", names)
		}
	})
}

func TestWhichDeploysAreGated(t *testing.T) {
	proxyOption := func(option string) func(*swarm, *api.ServiceSpec) {
		return func(s *swarm, _ *api.ServiceSpec) {
			s.editTask("proxy-1", func(t *api.Task) { t.Spec.GetContainer().Args = append(t.Spec.GetContainer().Args, option) })
		}
	}
	label := func(key, value string) func(*swarm, *api.ServiceSpec) {
		return func(_ *swarm, spec *api.ServiceSpec) { spec.Annotations.Labels[key] = value }
	}
	for name, edit := range map[string]func(*swarm, *api.ServiceSpec){
		"the usual one":     label("release", "2"),
		"no undo":           func(s *swarm, _ *api.ServiceSpec) { s.deploy.Options.Atomic = false },
		"a rollback":        func(s *swarm, _ *api.ServiceSpec) { s.deploy.Rollback = true },
		"no change":         func(s *swarm, _ *api.ServiceSpec) { s.deploy.Services[0].Changed = false },
		"a migration":       func(s *swarm, _ *api.ServiceSpec) { s.deploy.Services[0].MayMigrate = true },
		"it has not served": func(s *swarm, _ *api.ServiceSpec) { s.deploy.Sites[0].Baseline.TaskStatus = 0 },
		"an older manager":  func(s *swarm, _ *api.ServiceSpec) { s.update(featuregate.ForgetRelease) },
		"start-first": func(_ *swarm, spec *api.ServiceSpec) {
			spec.Update = &api.UpdateConfig{Order: api.UpdateConfig_START_FIRST}
		},
		"two replicas":  func(_ *swarm, spec *api.ServiceSpec) { spec.GetReplicated().Replicas = 2 },
		"another route": label("traefik.http.routers.x-skep-web.middlewares", "login"),
		"another page":  label(state.SiteCheckLabel, "/healthz"),
		"no check":      label(state.SiteCheckLabel, "off"),
		"a stop delay":  label(state.StopDelayLabel, "5s"),
		"a slow proxy":  proxyOption("--providers.swarm.refreshSeconds=15"),
		"an allow list": proxyOption("--entrypoints.https.http.middlewares=office@file"),
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, func(s *swarm) {
				web := proto.CloneOf(s.web())
				edit(s, web.Spec)
				before := s.store.Read()
				s.update(func(tx *store.Tx) error { return tx.Update(web) })
				sitegate.Choose(s.deploy, before, s.store.Read(), []string{"web"})
				if gated := s.deploy.Services[0].Gated; gated != (name == "the usual one") {
					s.t.Errorf("it is gated: %v", gated)
				}
			})
		})
	}
}
