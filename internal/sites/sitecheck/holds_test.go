package sitecheck_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/sites/sitecheck"
	"skep/internal/sites/sitehold"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

func (s *swarm) beginHold() {
	s.update(func(tx *store.Tx) error { return sitehold.Begin(tx, "shop", "night", []string{"web"}, time.Now()) })
}

// tendHolds runs a leader's loop for some time.
func (s *swarm) tendHolds(p proxy, d time.Duration) {
	began := time.Now()
	holds := &sitecheck.Holds{
		Store: s.store, Log: slog.New(slog.DiscardHandler),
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
	running.Go(func() { holds.Run(ctx) })
	<-time.After(d)
	synctest.Wait()
	cancel()
	running.Wait()
}

// withHold has the marker of a hold, and answers any other host with a status.
func withHold(other uint32) proxy {
	return func(host string, _ time.Duration) (*skep.SiteAnswer, error) {
		if strings.HasPrefix(host, "hold-") {
			return &skep.SiteAnswer{Status: 418}, nil
		}
		return &skep.SiteAnswer{Status: other}, nil
	}
}

func TestHoldIsConfirmedOnlyByEveryProxy(t *testing.T) {
	for name, c := range map[string]struct {
		proxy               proxy
		secondTask, confirm bool
	}{
		"at once":               {proxy: withHold(404), confirm: true},
		"late":                  {proxy: withStatus(404).until(10*time.Second, withHold(404)), confirm: true},
		"a catch-all redirects": {proxy: withHold(302), confirm: true},
		"a catch-all succeeds":  {proxy: withHold(200)},
		"a catch-all is a noop": {proxy: withHold(418)},
		"never":                 {proxy: withStatus(404)},
		"its node is silent":    {proxy: unreachable(model.Unavailable)},
		"a task is cut off":     {proxy: withHold(404), secondTask: true},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, healthy(), func(s *swarm) {
				if c.secondTask {
					s.update(func(tx *store.Tx) error {
						task, _ := tx.Tasks.Get("proxy-1")
						task = proto.CloneOf(task)
						task.Id, task.Meta, task.NodeId = "proxy-2", nil, "lost"
						return tx.Create(task)
					})
				}
				s.beginHold()
				s.tendHolds(withStatus(404), 5*time.Second)
				if sitehold.InEffect(s.store.Read(), "shop", "night") {
					s.t.Fatal("a leader that steps down has settled the hold")
				}
				s.tendHolds(c.proxy, time.Minute)
				snapshot := s.store.Read()
				web, _ := snapshot.Services.Get("web")
				if !sitehold.InEffect(snapshot, "shop", "night") || sitehold.Confirmed(snapshot, web) != c.confirm {
					s.t.Errorf("got %v", sitehold.Of(snapshot, web))
				}
			})
		})
	}
}

func TestHoldIsDeletedOnlyAfterItsRelease(t *testing.T) {
	inSwarm(t, healthy(), func(s *swarm) {
		expect := func(after time.Duration, want int) {
			s.t.Helper()
			s.tendHolds(withHold(404), after)
			if holds := collection.SiteHolds().All(s.store.Read()); len(holds) != want {
				s.t.Errorf("after %v, the holds are %v", after, holds)
			}
		}
		s.beginHold()
		expect(time.Hour, 1)
		s.update(func(tx *store.Tx) error { return sitehold.Release(tx, "shop", "night", time.Now()) })
		expect(2*time.Minute, 1)
		expect(time.Minute, 0)
		s.beginHold()
		s.update(func(tx *store.Tx) error { web, _ := tx.Services.Get("web"); return tx.Delete(web) })
		expect(time.Second, 0)
	})
}

func TestHeldSiteIsJudgedByItsTask(t *testing.T) {
	inSwarm(t, healthy(), func(s *swarm) {
		s.mu.Lock()
		s.asksTasks = true
		s.mu.Unlock()
		sites, _ := s.server.Working(s.t.Context(), []string{"web"})
		s.beginHold()
		for status, want := range map[uint32]skep.CheckedSite_Result{200: skep.CheckedSite_PASSES, 500: skep.CheckedSite_BROKEN} {
			s.after(time.Second, node{listening: "0.0.0.0:80", answer: &skep.SiteAnswer{Status: status}})
			seen := s.server.Check(s.t.Context(), s.store.Read(), sites)[0]
			if seen.Site.Result != want || seen.ProxySilent || seen.Site.Answer != nil || seen.Site.Baseline.GetProxyStatus() != 200 {
				s.t.Errorf("%d: got %+v", status, seen)
			}
		}
		if requests := s.after(time.Hour, faulty(skep.SiteFault_SITE_FAULT_TIMEOUT)); requests != 0 {
			s.t.Errorf("got %d requests at rest", requests)
		}
		s.wantHealth("")
	})
}
