package sitecheck_test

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
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/healthreport"
	"skep/internal/sites/site"
	"skep/internal/sites/sitecheck"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const (
	failing  = "WARNING site shop.example of service web does not answer"
	anyRound = 2 * time.Minute
)

// swarm has one paired node, which runs Traefik and the service web of the stack shop.
type swarm struct {
	t      *testing.T
	store  *store.Store
	server *sitecheck.Server
	stop   func()

	mu sync.Mutex
	node
	requests, reads int
	// asksTasks is set if the node knows requests to the task itself.
	asksTasks bool
}

// node is what the node answers.
type node struct {
	listening   string
	paused, old bool
	answer      *skep.SiteAnswer
	// halfHangs makes every second request time out.
	halfHangs bool
	// unreachable is a login to which the proxy cannot connect.
	unreachable string
}

func healthy() node { return node{listening: "0.0.0.0:80", answer: &skep.SiteAnswer{Status: 200}} }

func faulty(fault skep.SiteFault) node {
	return node{listening: "0.0.0.0:80", answer: &skep.SiteAnswer{Fault: fault}}
}

func inSwarm(t *testing.T, first node, test func(*swarm)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &swarm{t: t, store: store.NewLocal(store.Config{Now: time.Now}), node: first}
		machine := func(id string, r pair.Record) *api.Node {
			return pair.WithRecord(&api.Node{Id: id, Spec: &api.NodeSpec{}, Status: &api.NodeStatus{State: api.NodeStatus_READY}}, r)
		}
		s.update(func(tx *store.Tx) error {
			return errors.Join(
				tx.Create(machine("engine", pair.Record{Swarmd: "swarmd"})), tx.Create(machine("swarmd", pair.Record{Engine: "engine"})),
				create(tx, "proxy", "traefik:v3", nil),
				create(tx, "web", "web", map[string]string{
					model.StackLabel: "shop", "traefik.http.routers.web.rule": "Host(`shop.example`)",
					"traefik.http.services.web.loadbalancer.server.port": "80",
				}))
		})
		s.elect()
		defer func() { s.stop() }()
		test(s)
	})
}

func create(tx *store.Tx, name, image string, labels map[string]string) error {
	spec := &api.ServiceSpec{
		Annotations: &api.Annotations{Name: name, Labels: labels},
		Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 1}},
		Task: &api.TaskSpec{
			Runtime:  &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}},
			Networks: []*api.NetworkAttachmentConfig{{Target: "proxy"}},
		},
	}
	return errors.Join(tx.Create(&api.Service{Id: name, Spec: spec}), tx.Create(&api.Task{
		Id: name + "-1", ServiceId: name, NodeId: "engine", Spec: spec.Task, DesiredState: api.TaskState_RUNNING,
		Status: &api.TaskStatus{State: api.TaskState_RUNNING, AppliedAt: timestamppb.Now()},
	}))
}

func (s *swarm) update(write func(*store.Tx) error) {
	s.t.Helper()
	if err := s.store.Update(s.t.Context(), write); err != nil {
		s.t.Fatal(err)
	}
}

func (s *swarm) editWeb(edit func(*api.ServiceSpec)) {
	s.update(func(tx *store.Tx) error {
		web, _ := tx.Services.Get("web")
		web = proto.CloneOf(web)
		edit(web.Spec)
		return tx.Update(web)
	})
}

// elect replaces the leader.
func (s *swarm) elect() {
	if s.stop != nil {
		s.stop()
	}
	server := sitecheck.New(sitecheck.Config{
		Store: s.store, Ask: s.ask, Problems: healthreport.SiteProblems, Now: time.Now, Log: slog.New(slog.DiscardHandler),
	})
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { server.Run(ctx) })
	s.server, s.stop = server, func() { cancel(); running.Wait() }
}

func (s *swarm) ask(_ context.Context, _ pair.Machine, m *skep.ManagerMessage) (*skep.NodeMessage, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.old {
		return nil, errors.New("its swarmd does not know this request")
	}
	if m.GetListSockets() != nil {
		s.reads++
		tasks := map[string]*skep.TaskSockets{"web-1": {Listening: strings.Fields(s.listening), Paused: s.paused}}
		return &skep.NodeMessage{Message: &skep.NodeMessage_Sockets{Sockets: &skep.NodeSockets{Tasks: tasks}}}, nil
	}
	answers := &skep.NodeSiteAnswers{Direct: s.asksTasks && m.GetRequestSites().Direct}
	if slices.Contains(m.GetRequestSites().Logins, s.unreachable) {
		answers.UnreachableLogins = []string{s.unreachable}
	}
	for _, request := range m.GetRequestSites().Requests {
		answer := proto.CloneOf(s.answer)
		if request.HandshakeOnly {
			answer.Status = 0
		} else {
			s.requests++
		}
		if s.halfHangs && s.requests%2 == 0 {
			answer = &skep.SiteAnswer{Fault: skep.SiteFault_SITE_FAULT_TIMEOUT}
		}
		answers.Answers = append(answers.Answers, answer)
	}
	return &skep.NodeMessage{Message: &skep.NodeMessage_SiteAnswers{SiteAnswers: answers}}, nil
}

// after lets the node answer in some way for a time, and returns the number of requests for the site.
func (s *swarm) after(d time.Duration, n node) int {
	s.mu.Lock()
	s.node, s.requests, s.reads = n, 0, 0
	s.mu.Unlock()
	<-time.After(d)
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests
}

func (s *swarm) compare(problems []*skep.Problem, want string) {
	s.t.Helper()
	var got []string
	for _, p := range problems {
		got = append(got, fmt.Sprint(p.Severity, " ", p.What))
	}
	if strings.Join(got, "\n") != want {
		s.t.Errorf("got %v, want %q", problems, want)
	}
}

func (s *swarm) wantHealth(want string) {
	s.t.Helper()
	s.compare(healthreport.SiteProblems(time.Now(), s.store.Read(), site.Stored(s.store.Read()), false), want)
}

// wantDeploy checks what the end of a deploy reports, and how long it waits.
func (s *swarm) wantDeploy(want string, wait time.Duration) {
	s.t.Helper()
	began := time.Now()
	r, err := s.server.CheckSites(s.t.Context(), &skep.CheckSitesRequest{Stack: "shop"})
	if err != nil || time.Since(began) != wait {
		s.t.Errorf("got %v after %v, want an answer after %v", err, time.Since(began), wait)
	}
	s.compare(r.GetProblems(), want)
}

func TestIdleSwarmWritesNothing(t *testing.T) {
	inSwarm(t, healthy(), func(s *swarm) {
		for _, n := range []node{healthy(), faulty(skep.SiteFault_SITE_FAULT_BAD_GATEWAY), {answer: &skep.SiteAnswer{DefaultCertificate: true}}} {
			s.after(anyRound, n)
			version := s.store.Read().Version()
			s.elect()
			if requests := s.after(time.Hour, n); requests != 60 || s.store.Read().Version() != version {
				t.Errorf("%v: %d requests and %d writes in an hour", n, requests, s.store.Read().Version()-version)
			}
		}
	})
}

func TestTaskThatListensIsReadRarelyUntilItsSiteFails(t *testing.T) {
	inSwarm(t, healthy(), func(s *swarm) {
		if s.after(55*time.Minute, healthy()); s.reads != 6 {
			t.Errorf("its sockets were read %d times", s.reads)
		}
		s.after(anyRound, node{answer: &skep.SiteAnswer{Fault: skep.SiteFault_SITE_FAULT_BAD_GATEWAY}})
		s.wantHealth("WARNING service web does not listen on port 80")
	})
}

func TestOnlyALastingFaultOfASiteThatHasAnsweredIsAWarning(t *testing.T) {
	broken := faulty(skep.SiteFault_SITE_FAULT_REFUSED)
	inSwarm(t, broken, func(s *swarm) {
		s.after(anyRound, broken)
		s.wantHealth("NOTE site shop.example of service web does not answer")
		s.after(anyRound, healthy())
		version := s.store.Read().Version()
		for range 20 {
			s.after(25*time.Second, broken)
			s.after(20*time.Second, healthy())
		}
		if s.store.Read().Version() != version {
			t.Error("a brief fault was stored")
		}
		s.elect()
		s.after(anyRound, broken)
		s.wantHealth(failing)
		s.after(anyRound, node{old: true})
		s.wantHealth(failing)
		s.after(time.Minute, healthy())
		s.wantHealth("")
	})
}

func TestPausedStoppedAndExemptServicesGetNoRequests(t *testing.T) {
	broken := faulty(skep.SiteFault_SITE_FAULT_TIMEOUT)
	inSwarm(t, healthy(), func(s *swarm) {
		requests := s.after(anyRound, node{paused: true})
		s.wantHealth("")
		s.after(anyRound, broken)
		s.editWeb(func(spec *api.ServiceSpec) { spec.Annotations.Labels[state.SiteCheckLabel] = "off" })
		s.wantHealth("")
		requests += s.after(anyRound, broken)
		s.editWeb(func(spec *api.ServiceSpec) { delete(spec.Annotations.Labels, state.SiteCheckLabel) })
		s.after(anyRound, broken)
		s.editWeb(func(spec *api.ServiceSpec) { spec.GetReplicated().Replicas = 0 })
		s.update(func(tx *store.Tx) error { task, _ := tx.Tasks.Get("web-1"); return tx.Delete(task) })
		if requests += s.after(anyRound, broken); requests > 0 || len(site.Stored(s.store.Read())) > 0 {
			t.Errorf("got %d requests and the findings %v", requests, site.Stored(s.store.Read()))
		}
	})
}

func TestSiteThatRefusesIsLeftAloneButItsCertificateIsRead(t *testing.T) {
	locked := node{listening: "0.0.0.0:80", answer: &skep.SiteAnswer{Status: 401, DefaultCertificate: true}}
	inSwarm(t, locked, func(s *swarm) {
		requests := s.after(anyRound, locked)
		locked.answer = &skep.SiteAnswer{Status: 401, Certificate: &skep.SiteCertificate{NotAfter: timestamppb.Now()}}
		requests += s.after(anyRound, locked)
		s.wantDeploy("WARNING the certificate of shop.example has expired", 0)
		if requests += s.after(time.Hour, locked); requests != 3 {
			t.Errorf("got %d requests in an hour", requests)
		}
	})
}

func TestSlowStartIsANoteAndDelaysNoDeploy(t *testing.T) {
	starting := node{answer: &skep.SiteAnswer{Fault: skep.SiteFault_SITE_FAULT_BAD_GATEWAY}}
	inSwarm(t, healthy(), func(s *swarm) {
		s.wantDeploy("", 0)
		s.after(0, starting)
		s.wantDeploy("NOTE service web does not listen on port 80 yet", 0)
		s.after(100*time.Second, starting)
		s.wantHealth("NOTE service web does not listen on port 80 yet")
		s.after(time.Minute, starting)
		s.wantHealth("WARNING service web does not listen on port 80")
		s.after(0, healthy())
		s.wantDeploy("", 0)
		s.wantHealth("")
	})
}

func TestDeployWaitsOnlyForANewTaskThatListensElsewhere(t *testing.T) {
	inSwarm(t, node{listening: "0.0.0.0:8080", answer: &skep.SiteAnswer{}}, func(s *swarm) {
		s.wantDeploy("WARNING service web does not listen on port 80", 20*time.Second)
		s.wantDeploy("WARNING service web does not listen on port 80", 0)
	})
}

func TestDeployAllowsForTraefiksDelay(t *testing.T) {
	unrouted := faulty(skep.SiteFault_SITE_FAULT_NO_ROUTER)
	inSwarm(t, healthy(), func(s *swarm) {
		s.wantDeploy("", 0)
		s.after(0, unrouted)
		s.wantDeploy("NOTE site shop.example of service web does not answer yet", 0)
		s.after(25*time.Second, unrouted)
		s.wantHealth("")
		s.wantDeploy(failing, 0)
		s.editWeb(func(spec *api.ServiceSpec) { spec.Task.Networks = nil })
		s.wantDeploy(failing, 0)
	})
}

func TestOneHungReplicaOfTwoIsReported(t *testing.T) {
	inSwarm(t, healthy(), func(s *swarm) {
		s.update(func(tx *store.Tx) error {
			second, _ := tx.Tasks.Get("web-1")
			second = proto.CloneOf(second)
			second.Id, second.Meta = "web-2", nil
			return tx.Create(second)
		})
		s.after(anyRound, healthy())
		half := healthy()
		half.halfHangs = true
		s.after(2*anyRound, half)
		s.wantHealth(failing)
		s.after(anyRound, healthy())
		s.wantHealth("")
	})
}

func answering(status uint32) node {
	return node{listening: "0.0.0.0:80", answer: &skep.SiteAnswer{Status: status}}
}

func TestServerErrorCountsOnceTheSiteHasWorked(t *testing.T) {
	inSwarm(t, answering(500), func(s *swarm) {
		s.after(anyRound, answering(500))
		s.wantHealth("")
		if working, _ := s.server.Working(s.t.Context(), []string{"web"}); len(working) > 0 {
			s.t.Errorf("a deploy would wait for %v", working)
		}
		s.after(anyRound, healthy())
		s.elect()
		s.after(anyRound, answering(500))
		s.wantHealth(failing)
	})
}

func TestMissingAnswerIsNoEvidenceBeforeADeploy(t *testing.T) {
	t.Parallel()
	hangs := faulty(skep.SiteFault_SITE_FAULT_TIMEOUT)
	for name, c := range map[string]struct {
		earlier []node
		now     node
		works   bool
	}{
		"it is slow":                  {[]node{healthy()}, hangs, true},
		"a long build slowed it down": {[]node{healthy(), hangs}, hangs, true},
		"its node is silent":          {[]node{healthy()}, node{old: true}, true},
		"it has never worked":         {[]node{hangs}, hangs, false},
		"it last gave an error":       {[]node{healthy(), answering(500)}, hangs, false},
		"it gives an error now":       {[]node{healthy()}, answering(500), false},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, c.earlier[0], func(s *swarm) {
				for _, n := range c.earlier {
					s.after(anyRound, n)
				}
				s.after(0, c.now)
				if working, _ := s.server.Working(s.t.Context(), []string{"web"}); (len(working) > 0) != c.works {
					s.t.Errorf("got %v", working)
				}
			})
		})
	}
}

func TestSiteThatARestoreHasStoppedWorkedBeforeADeploy(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		phase    skep.VolumeRestore_Phase
		restored string
		last     skep.CheckedSite_Result
		works    bool
	}{
		"the restore stops it":    {skep.VolumeRestore_STOPPING, "web", skep.CheckedSite_PASSES, true},
		"the restore starts it":   {skep.VolumeRestore_STARTING, "web", skep.CheckedSite_PASSES, true},
		"it has never worked":     {skep.VolumeRestore_STOPPING, "web", skep.CheckedSite_BROKEN, false},
		"nothing has stopped yet": {skep.VolumeRestore_FETCHING, "web", skep.CheckedSite_PASSES, false},
		"the restore has ended":   {skep.VolumeRestore_ENDED, "web", skep.CheckedSite_PASSES, false},
		"it is another service's": {skep.VolumeRestore_STOPPING, "other", skep.CheckedSite_PASSES, false},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, healthy(), func(s *swarm) {
				before, _ := s.server.Working(s.t.Context(), []string{"web"})
				checked := []*skep.CheckedSite{{Service: "web", Host: before[0].Host, Baseline: before[0].Baseline, Result: c.last}}
				s.update(func(tx *store.Tx) error {
					return errors.Join(
						collection.Deploys().Put(tx, &skep.StackDeploy{
							Id: "d", Stack: "shop", StartedAt: timestamppb.Now(), Phase: skep.StackDeploy_ENDED, CheckedSites: checked,
						}),
						collection.VolumeRestores().Put(tx, &skep.VolumeRestore{
							Id: "r", Phase: c.phase, Services: []string{c.restored}, From: &skep.MoveEndpoint{}, To: &skep.MoveEndpoint{},
						}))
				})
				s.after(0, answering(500))
				working, _ := s.server.Working(s.t.Context(), []string{"web"})
				if (len(working) == 1) != c.works {
					s.t.Fatalf("got %v", working)
				}
				if !c.works {
					return
				}
				if working[0].Proxy != before[0].Proxy {
					s.t.Errorf("a deploy of proxy %q would not check %v", before[0].Proxy, working[0])
				}
				if seen := s.server.Check(s.t.Context(), s.store.Read(), working); !seen[0].Restoring {
					s.t.Errorf("the restore would count against a deploy: %+v", seen[0])
				}
			})
		})
	}
}

func TestVerdictOfADeploy(t *testing.T) {
	t.Parallel()
	label := func(key, value string) func(*swarm) {
		return func(s *swarm) { s.editWeb(func(spec *api.ServiceSpec) { spec.Annotations.Labels[key] = value }) }
	}
	// A project's Traefik labels under deploy.labels hide those under labels, which remain on the container.
	enableOnlyOn := func(container map[string]string) func(*swarm) {
		return func(s *swarm) {
			s.editWeb(func(spec *api.ServiceSpec) { spec.Task.GetContainer().Labels = container })
			s.update(func(tx *store.Tx) error {
				proxy, _ := tx.Services.Get("proxy")
				proxy = proto.CloneOf(proxy)
				proxy.Spec.Task.GetContainer().Args = []string{"--providers.swarm.exposedByDefault=false"}
				return tx.Update(proxy)
			})
		}
	}
	hideRouter := func(s *swarm) {
		s.editWeb(func(spec *api.ServiceSpec) {
			spec.Task.GetContainer().Labels = spec.Annotations.Labels
			spec.Annotations.Labels = map[string]string{"traefik.swarm.network": "proxy"}
		})
	}
	oldTask := func(s *swarm) {
		s.update(func(tx *store.Tx) error {
			return tx.Create(&api.Task{
				Id: "old", ServiceId: "web", NodeId: "engine", DesiredState: api.TaskState_SHUTDOWN,
				Status: &api.TaskStatus{State: api.TaskState_RUNNING},
			})
		})
	}
	for name, test := range map[string]struct {
		node           node
		change         func(*swarm)
		fails, unknown bool
		changedProxy   string
	}{
		"good":                {node: healthy()},
		"unavailable":         {node: answering(503), fails: true},
		"server error":        {node: answering(500), fails: true},
		"bad gateway":         {node: faulty(skep.SiteFault_SITE_FAULT_BAD_GATEWAY), fails: true},
		"new proxy refuses":   {node: faulty(skep.SiteFault_SITE_FAULT_REFUSED), changedProxy: "proxy", fails: true},
		"proxy refuses":       {node: faulty(skep.SiteFault_SITE_FAULT_REFUSED), unknown: true},
		"proxy hangs":         {node: faulty(skep.SiteFault_SITE_FAULT_TIMEOUT), unknown: true},
		"node is silent":      {node: node{old: true}, unknown: true},
		"old task still runs": {node: healthy(), change: oldTask, unknown: true},
		"check is off":        {node: answering(500), change: label(state.SiteCheckLabel, "off")},
		"route is removed":    {node: answering(500), change: label("traefik.enable", "false")},
		"router is hidden":    {node: faulty(skep.SiteFault_SITE_FAULT_NO_ROUTER), change: hideRouter, fails: true},
		"enable is removed":   {node: faulty(skep.SiteFault_SITE_FAULT_NO_ROUTER), change: enableOnlyOn(nil)},
		"enable is hidden": {
			node: faulty(skep.SiteFault_SITE_FAULT_NO_ROUTER), change: enableOnlyOn(map[string]string{"traefik.enable": "true"}),
			fails: true,
		},
		"rule has a typo": {
			node: faulty(skep.SiteFault_SITE_FAULT_NO_ROUTER), change: label("traefik.http.routers.web.rule", "Host(shop.example)"),
			fails: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, healthy(), func(s *swarm) {
				working, _ := s.server.Working(s.t.Context(), []string{"web"})
				working[0].Proxy = test.changedProxy
				s.after(0, test.node)
				if test.change != nil {
					test.change(s)
				}
				got := s.server.Check(s.t.Context(), s.store.Read(), working)[0]
				if got.Row.Fails() != test.fails || got.ProxySilent != test.unknown || strings.Contains(got.Site.GetText(), "not checked, because") != test.unknown {
					s.t.Errorf("got %+v", got)
				}
			})
		})
	}
}

func TestDeployWaitsUntilTraefikUsesANewPort(t *testing.T) {
	badGateway := faulty(skep.SiteFault_SITE_FAULT_BAD_GATEWAY)
	inSwarm(t, badGateway, func(s *swarm) {
		changePort := func(port string, before, after node) {
			s.after(anyRound, before)
			s.editWeb(func(spec *api.ServiceSpec) {
				spec.Annotations.Labels[state.ComposeLabel] = "true"
				spec.Annotations.Labels["traefik.http.services.web.loadbalancer.server.port"] = port
			})
			time.AfterFunc(2500*time.Millisecond, func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.node = after
			})
		}
		changePort("80", badGateway, healthy())
		s.wantDeploy("", 3*time.Second)
		changePort("81", healthy(), badGateway)
		s.wantDeploy("WARNING service web does not listen on port 81", 20*time.Second)
	})
}

func TestHealthExpectsAPageOnlyUntilItRecoversFromAFailedDeploy(t *testing.T) {
	inSwarm(t, healthy(), func(s *swarm) {
		working, _ := s.server.Working(s.t.Context(), []string{"web"})
		s.update(func(tx *store.Tx) error {
			return collection.Deploys().Put(tx, &skep.StackDeploy{Id: "d", Stack: "shop", StartedAt: timestamppb.Now(), Phase: skep.StackDeploy_ENDED, Sites: working})
		})
		s.after(anyRound, answering(404))
		s.wantHealth(failing)
		if again, _ := s.server.Working(s.t.Context(), []string{"web"}); len(again) > 0 {
			s.t.Errorf("a retry would compare with %v", again)
		}
		s.after(anyRound, healthy())
		s.elect()
		s.after(anyRound, answering(404))
		s.wantHealth("")
	})
}

// wantUnwell checks that neither a deploy nor status calls the site up, and that the deploy does not fail.
func (s *swarm) wantUnwell(text string, result skep.CheckedSite_Result) {
	s.t.Helper()
	seen := s.server.Check(s.t.Context(), s.store.Read(), []*skep.AwaitedSite{{Service: "web", Host: "shop.example"}})[0]
	status, err := s.server.CheckSites(s.t.Context(), &skep.CheckSitesRequest{Stack: "shop"})
	if err != nil || seen.Row.Fails() {
		s.t.Fatal(seen, err)
	}
	for _, got := range []*skep.CheckedSite{seen.Site, status.Sites[0]} {
		if !strings.Contains(got.Text, text) || strings.Contains(got.Text, "is up") || got.Result != result {
			s.t.Errorf("got %v", got)
		}
	}
}

func TestSiteThatAPatternCapturesIsNotUp(t *testing.T) {
	inSwarm(t, healthy(), func(s *swarm) {
		s.update(func(tx *store.Tx) error {
			return create(tx, "saas", "saas", map[string]string{
				"traefik.http.routers.tenants.rule": "HostRegexp(`^.+\\.example$`)", "traefik.http.services.saas.loadbalancer.server.port": "80",
			})
		})
		s.wantUnwell("does not get its visitors", skep.CheckedSite_TOLERATED)

		s.after(0, answering(500))
		for baseline, fails := range map[*skep.SiteBaseline]bool{nil: false, {ProxyStatus: 200}: true} {
			awaited := []*skep.AwaitedSite{{Service: "web", Host: "shop.example", Baseline: baseline}}
			if got := s.server.Check(s.t.Context(), s.store.Read(), awaited)[0]; got.Row.Fails() != fails {
				s.t.Errorf("after the answers %v: got %+v", baseline, got)
			}
		}

		s.after(0, healthy())
		awaited := []*skep.AwaitedSite{{Service: "web", Host: "shop.example", Baseline: &skep.SiteBaseline{ProxyStatus: 200}}}
		awaited[0].Baseline = s.server.Check(s.t.Context(), s.store.Read(), awaited)[0].Site.Baseline
		s.after(0, answering(404))
		got := s.server.Check(s.t.Context(), s.store.Read(), awaited)[0]
		if !strings.Contains(got.Cause, "whose rule also matches that host") || !strings.Contains(got.Advice, "priority") {
			s.t.Errorf("the failure does not name the pattern: %+v", got)
		}
	})
}

func TestStagingCertificateIsReported(t *testing.T) {
	n := healthy()
	n.answer.Certificate = &skep.SiteCertificate{NotBefore: timestamppb.Now(), NotAfter: timestamppb.New(time.Now().AddDate(0, 3, 0)), Staging: true}
	inSwarm(t, n, func(s *swarm) {
		s.after(anyRound, n)
		s.wantUnwell("staging authority", skep.CheckedSite_PASSES)
		s.wantHealth("WARNING browsers refuse the certificate of shop.example")
		s.wantDeploy("WARNING browsers refuse the certificate of shop.example", 0)
	})
}
