package sitecheck_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/sitecheck"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// proxy answers a request for a host, some time after the switch.
type proxy func(host string, after time.Duration) (*skep.SiteAnswer, error)

func withStatus(status uint32) proxy {
	return func(string, time.Duration) (*skep.SiteAnswer, error) { return &skep.SiteAnswer{Status: status}, nil }
}

func failingWith(fault skep.SiteFault) proxy {
	return func(string, time.Duration) (*skep.SiteAnswer, error) { return &skep.SiteAnswer{Fault: fault}, nil }
}

func unreachable(kind model.Kind) proxy {
	return func(string, time.Duration) (*skep.SiteAnswer, error) { return nil, model.Errorf(kind, "failed") }
}

// withOldRoutes serves the site, and lacks the marker.
func withOldRoutes(host string, _ time.Duration) (*skep.SiteAnswer, error) {
	if strings.HasSuffix(host, ".invalid") {
		return &skep.SiteAnswer{Status: 404, Fault: skep.SiteFault_SITE_FAULT_NO_ROUTER}, nil
	}
	return &skep.SiteAnswer{Status: 200}, nil
}

func withMarker(status uint32) proxy {
	return func(host string, after time.Duration) (*skep.SiteAnswer, error) {
		if strings.HasPrefix(host, "switch-") {
			return &skep.SiteAnswer{Status: status}, nil
		}
		return withOldRoutes(host, after)
	}
}

func (p proxy) until(end time.Duration, then proxy) proxy {
	return func(host string, after time.Duration) (*skep.SiteAnswer, error) {
		if after < end {
			return p(host, after)
		}
		return then(host, after)
	}
}

// beginSwitch makes web-2 the new task of a single switch.
func (s *swarm) beginSwitch() {
	s.editWeb(func(spec *api.ServiceSpec) {
		spec.Annotations.Labels[state.ComposeLabel] = "true"
		spec.Update = &api.UpdateConfig{Order: api.UpdateConfig_START_FIRST}
	})
	<-time.After(time.Second)
	s.update(func(tx *store.Tx) error {
		web, _ := tx.Services.Get("web")
		traefik, _ := tx.Tasks.Get("proxy-1")
		old, _ := tx.Tasks.Get("web-1")
		web, traefik, old = proto.CloneOf(web), proto.CloneOf(traefik), proto.CloneOf(old)
		web.UpdateStatus = &api.UpdateStatus{State: api.UpdateStatus_UPDATING}
		traefik.Spec.GetContainer().Args = []string{"--providers.swarm.refreshSeconds=1"}
		next := proto.CloneOf(old)
		next.Id, next.Meta, next.ServiceAnnotations = "web-2", nil, web.Spec.Annotations
		state.SetOutgoing(old, true)
		return errors.Join(tx.Update(web), tx.Update(traefik), tx.Update(old), tx.Create(next))
	})
}

// checkMarkers runs a leader's check of the markers until stop is called.
func (s *swarm) checkMarkers(p proxy, mixed bool) (stop func()) {
	began := time.Now()
	markers := &sitecheck.Markers{
		Store: s.store, Mixed: func() bool { return mixed }, Log: slog.New(slog.DiscardHandler),
		Ask: func(_ context.Context, _ pair.Machine, m *skep.ManagerMessage) (*skep.NodeMessage, error) {
			answers := &skep.NodeSiteAnswers{}
			for _, request := range m.GetRequestSites().Requests {
				answer, err := p(request.Host, time.Since(began))
				if err != nil {
					return nil, err
				}
				answers.Answers = append(answers.Answers, answer)
			}
			return &skep.NodeMessage{Message: &skep.NodeMessage_SiteAnswers{SiteAnswers: answers}}, nil
		},
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { markers.Run(ctx) })
	return func() { cancel(); running.Wait() }
}

func (s *swarm) expectRoute(after time.Duration, want state.RouteState) state.RouteCheck {
	s.t.Helper()
	<-time.After(after)
	synctest.Wait()
	next, _ := s.store.Read().Tasks.Get("web-2")
	check := state.RouteCheckOf(next)
	if check.State != want {
		s.t.Fatalf("after another %v, the check is %+v, want %q", after, check, want)
	}
	return check
}

func TestWhatAProxyShows(t *testing.T) {
	t.Parallel()
	const moment, stall = 400 * time.Millisecond, 30 * time.Second
	marked, stalled := withMarker(418), failingWith(skep.SiteFault_SITE_FAULT_TIMEOUT)
	for name, c := range map[string]struct {
		proxy proxy
		// awaited is for how long the old task has to stay at least.
		awaited      time.Duration
		want         state.RouteState
		delayRestart bool
	}{
		"the marker":                {proxy: marked, want: state.RouteShown},
		"a late poll":               {proxy(withOldRoutes).until(stall, marked), stall, state.RouteShown, false},
		"a stall":                   {stalled.until(stall, marked), stall, state.RouteShown, false},
		"a backup's pause":          {unreachable(model.NotFound).until(stall, marked), stall, state.RouteShown, false},
		"a node that reconnects":    {unreachable(model.Unavailable).until(10*time.Second, marked), 10 * time.Second, state.RouteShown, false},
		"a login after a late poll": {proxy(withOldRoutes).until(stall, withMarker(401)), stall, state.RouteShown, false},
		"a catch-all router":        {proxy: withStatus(200), want: state.RouteHidden},
		"that after a stall":        {stalled.until(stall, withStatus(200)), stall, state.RouteHidden, true},
		"418 for every host":        {proxy: withStatus(418), want: state.RouteHidden},
		"a new catch-all router":    {proxy(withOldRoutes).until(time.Second, withStatus(200)), time.Second, state.RouteHidden, false},
		"client certificates":       {proxy: failingWith(skep.SiteFault_SITE_FAULT_REFUSED), want: state.RouteHidden},
		"constraints":               {failingWith(skep.SiteFault_SITE_FAULT_NO_ROUTER), 2 * time.Second, state.RouteHidden, false},
		"a swarmd without root":     {proxy: unreachable(model.Unknown), want: state.RouteHidden},
		"an older swarmd":           {proxy: unreachable(model.Unimplemented), want: state.RouteHidden},
		"a node that stays silent":  {unreachable(model.Unavailable), 15 * time.Second, state.RouteHidden, false},
		"nothing, for ever":         {withOldRoutes, 2 * time.Minute, state.RouteOverdue, true},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, healthy(), func(s *swarm) {
				s.beginSwitch()
				defer s.checkMarkers(c.proxy, false)()
				slack := moment
				if c.awaited > 0 {
					if check := s.expectRoute(c.awaited-moment, state.RouteAwaited); !strings.Contains(check.Proxy, "proxy proxy on node") {
						s.t.Errorf("the proxy is described as %q", check.Proxy)
					}
					slack = 2 * time.Second
				}
				if check := s.expectRoute(slack, c.want); check.At.IsZero() == c.delayRestart {
					s.t.Errorf("the check has the time %v", check.At)
				}
			})
		})
	}
}

func TestWhatEndsTheWaitForAProxy(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*swarm){
		"an undo that has created the task": func(s *swarm) { s.beginUndo(time.Now().Add(-time.Hour)) },
		"a written stop delay": func(s *swarm) {
			s.editWeb(func(spec *api.ServiceSpec) { spec.Annotations.Labels[state.StopDelayLabel] = "10s" })
		},
		"a node that is down": func(s *swarm) {
			s.update(func(tx *store.Tx) error {
				n, _ := tx.Nodes.Get("swarmd")
				n = proto.CloneOf(n)
				n.Status.State = api.NodeStatus_DOWN
				return tx.Update(n)
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, healthy(), func(s *swarm) {
				s.beginSwitch()
				s.checkMarkers(withOldRoutes, false)()
				defer s.checkMarkers(withOldRoutes, false)() // a new leader
				s.expectRoute(time.Minute, state.RouteAwaited)
				change(s)
				s.expectRoute(100*time.Millisecond, "")
			})
		})
	}
}

func TestNoProxyIsAwaitedBesideDockersManagers(t *testing.T) {
	inSwarm(t, healthy(), func(s *swarm) {
		s.beginSwitch()
		defer s.checkMarkers(withOldRoutes, true)()
		s.expectRoute(0, state.RouteHidden)
	})
}

func (s *swarm) beginUndo(at time.Time) {
	s.update(func(tx *store.Tx) error {
		undo := &skep.StackDeploy{Id: "undo", Stack: "shop", Undoes: "id", Phase: skep.StackDeploy_WRITING, StartedAt: timestamppb.New(at)}
		return collection.Deploys().Put(tx, undo)
	})
}

func TestCancelKeepsTheOldTaskOfAnAwaitedSwitch(t *testing.T) {
	inSwarm(t, healthy(), func(s *swarm) {
		s.beginSwitch()
		defer s.checkMarkers(withOldRoutes, false)()
		s.expectRoute(time.Minute, state.RouteAwaited)
		s.beginUndo(time.Now())
		s.expectRoute(time.Second, state.RouteAwaited)
	})
}
