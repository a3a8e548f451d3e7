package cli

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/monitorcmd"
)

// browse returns what the relay sends within three seconds.
func (s *stackSwarm) browse(relay *monitorcmd.DashboardRelay, method, url, token string) *httptest.ResponseRecorder {
	ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Second)
	defer cancel()
	r, w := httptest.NewRequestWithContext(ctx, method, url, nil), httptest.NewRecorder()
	r.Header = http.Header{"Accept": {"text/event-stream"}, "Authorization": {"Bearer " + token}}
	relay.ServeHTTP(w, r)
	return w
}

func (s *stackSwarm) relayTo(name string) *monitorcmd.DashboardRelay {
	return monitorcmd.NewDashboardRelay(skep.NewDashboardPagesClient(s.Machine(name).Socket()), new(command.Connection).ErrorText)
}

func TestRelayedDashboardNeedsItsOwnToken(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		s.deploy("services: {web: {image: web}}")
		relay, stored := s.relayTo("m1"), strings.TrimSpace(s.ctl("ui", "token").out)
		const origin, get = "http://127.0.0.1:1", http.MethodGet
		for _, c := range []struct {
			method, url, token string
			status             int
			want               string
		}{
			{get, origin + "/", "", http.StatusOK, "Log in"},
			{get, origin + "/assets/app.js", "", http.StatusOK, "logInFromLink"},
			{get, origin + "/data/services", relay.Token, http.StatusOK, "app_web"},
			{get, origin + "/data/search?q=app_w", relay.Token, http.StatusOK, "app_web"},
			{get, origin + "/data/services", "", http.StatusUnauthorized, "swarmctl ui open"},
			{get, origin + "/data/services", stored, http.StatusUnauthorized, "swarmctl ui open"},
			{get, origin + "/data/logs?service=x", s.relayTo("m1").Token, http.StatusUnauthorized, "swarmctl ui open"},
			{get, "http://example.com/data/services", relay.Token, http.StatusMisdirectedRequest, "host name"},
			{http.MethodPost, origin + "/data/services", relay.Token, http.StatusMethodNotAllowed, "read-only"},
			{get, origin + "/login/guess", "", http.StatusNotFound, ""},
			{get, origin + relay.OneTimePath, "", http.StatusSeeOther, relay.LoginPath()},
			{get, origin + relay.OneTimePath, "", http.StatusGone, "already used"},
		} {
			if w := s.browse(relay, c.method, c.url, c.token); w.Code != c.status || !strings.Contains(w.Body.String(), c.want) {
				s.t.Errorf("%s %s: got %d and %.300q, want %d and %q", c.method, c.url, w.Code, w.Body, c.status, c.want)
			}
		}
		w := s.browse(relay, get, origin+"/data/", relay.Token)
		if w.Header().Get("Content-Security-Policy") == "" || strings.Count(w.Body.String(), "data: ") < 2 {
			s.t.Errorf("got no protected stream of events: %v %.300q", w.Header(), w.Body)
		}
		s.via = "w1"
		s.ctl("ui", "open").expect(s.t, command.ExitError, "this node is a worker")
	})
}

func TestRelayedDashboardNeedsNoLeader(t *testing.T) {
	runStackSwarm(t, 2, 0, func(s *stackSwarm) {
		s.deploy("services: {web: {image: web}}")
		s.Kill("m1")
		s.Wait(time.Minute)
		relay := s.relayTo("m2")
		if err := relay.Check(s.t.Context()); err != nil {
			s.t.Fatal(err)
		}
		if w := s.browse(relay, http.MethodGet, "http://localhost/data/services", relay.Token); !strings.Contains(w.Body.String(), "app_web") {
			s.t.Errorf("got %d and %.300q", w.Code, w.Body)
		}
	})
}
