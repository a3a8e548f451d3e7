package sitecheck_test

import (
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/store"
)

func TestSiteBehindAProxyOutsideTheSwarm(t *testing.T) {
	inSwarm(t, healthy(), func(s *swarm) {
		s.update(func(tx *store.Tx) error { return tx.Remove(store.KindService, "proxy") })
		s.mu.Lock()
		s.asksTasks = true
		s.mu.Unlock()
		answering := func(status uint32) node {
			return node{listening: "0.0.0.0:80", answer: &skep.SiteAnswer{Status: status}}
		}
		for _, c := range []struct {
			before, after uint32
			want          string
		}{
			{200, 200, "has a task that answers with 200 OK; its route was not checked"},
			{200, 500, "does not work"},
			{302, 404, "does not work"},
			{401, 500, "does not work"},
			{403, 500, "was not checked"},
			{404, 500, "was not checked"},
			{500, 500, "was not checked"},
			{500, 200, "has a task that answers with 200 OK"},
		} {
			s.after(time.Second, answering(c.before))
			sites, notes := s.server.Working(s.t.Context(), []string{"web"})
			if len(sites)+len(notes) != 1 {
				s.t.Fatalf("%d before: got the sites %v and the notes %q", c.before, sites, notes)
			}
			if len(sites) == 0 { // up checks the other sites too
				sites = []*skep.AwaitedSite{{Service: "web", Host: "shop.example"}}
			}
			s.after(time.Second, answering(c.after))
			seen := s.server.Check(s.t.Context(), s.store.Read(), sites)[0]
			if !strings.HasPrefix(seen.Site.Text, c.want) || seen.ProxySilent {
				s.t.Errorf("%d, then %d: got %+v, want %q", c.before, c.after, seen, c.want)
			}
		}
		if requests := s.after(time.Hour, healthy()); requests != 0 {
			s.t.Errorf("got %d requests between deploys", requests)
		}
	})
}

func TestProxyOfTheSwarmIsNotAskedForASiteOnAnotherBridge(t *testing.T) {
	inSwarm(t, healthy(), func(s *swarm) {
		s.editWeb(func(spec *api.ServiceSpec) {
			spec.Task.Networks = nil
			state.SetHostSettings(spec.Task.GetContainer(), state.HostSettings{Networks: []state.LocalNetwork{{Name: "edge"}}})
		})
		if requests := s.after(time.Hour, faulty(skep.SiteFault_SITE_FAULT_NO_ROUTER)); requests != 0 {
			s.t.Errorf("the proxy got %d requests", requests)
		}
		if mistakes := site.Mistakes(s.store.Read(), func(store.Object) bool { return true }, nil); len(mistakes) > 0 {
			s.t.Errorf("got the mistakes %+v", mistakes)
		}
	})
}
