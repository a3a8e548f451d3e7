package dockerapi

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/sites/routing"
	"skep/manager/orchestrator"
	"skep/store"
	"skep/store/loop/looptest"
)

func TestVisitorsAreNotSentToANameThatTheResolverInvents(t *testing.T) {
	t.Parallel()
	const server = "traefik.http.services.web.loadbalancer.server."
	for want, lookupErr := range map[string]error{"": nil, "http://tasks.web.:80": errors.New("no such host")} {
		h := New(Config{})
		h.resolver.lookup = func(context.Context, string) ([]string, error) { return []string{"192.0.2.1"}, lookupErr }
		svc := &api.Service{Spec: &api.ServiceSpec{Annotations: &api.Annotations{Name: "web", Labels: map[string]string{server + "port": "80"}}}}
		standIn := h.entriesFor(t.Context(), svc, routing.Route{Kind: routing.Waiting})[0]
		if got := standIn.Spec.Annotations.Labels[server+"url"]; got != want {
			t.Errorf("with the lookup error %v, the URL is %q, want %q", lookupErr, got, want)
		}
	}
}

func TestWaitingCallsOfH2CNeverDialTheOldTask(t *testing.T) {
	t.Parallel()
	const server = "traefik.http.services.web.loadbalancer.server."
	for scheme, want := range map[string]int{"http": 2, "h2c": 1} {
		h := New(Config{})
		h.resolver.lookup = func(context.Context, string) ([]string, error) { return nil, errors.New("no such host") }
		labels := map[string]string{server + "port": "80", server + "scheme": scheme}
		svc := &api.Service{Spec: &api.ServiceSpec{Annotations: &api.Annotations{Name: "web", Labels: labels}}}
		entries := h.entriesFor(t.Context(), svc, routing.Route{Kind: routing.Waiting, Tasks: []*api.Task{{Id: "old"}}})
		if len(entries) != want || entries[0].Id != standInSuffix {
			t.Errorf("with the scheme %s, Traefik gets %v", scheme, entries)
		}
	}
}

type leaderlessConn struct{ grpc.ClientConnInterface }

func (leaderlessConn) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return errors.New("no leader")
}

func TestPollEndsWithoutALeaderAndRevealsNoSpec(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := looptest.New(orchestrator.Loop())
		c.Draw(t, "node a\nservice web image=confidential\ntask t1 a RUNNING")
		h := New(Config{Conn: leaderlessConn{}, Store: func() *store.Store { return c.Store }})
		if _, err := h.withRoutes(t.Context(), noServices); err != nil {
			t.Fatal(err)
		}
		for role, want := range map[skep.Rights_Role]bool{skep.Rights_READ: true, skep.Rights_DEPLOY: false} {
			ctx := rights.With(t.Context(), &rights.Caller{Rights: &skep.Rights{Role: role}})
			r := httptest.NewRequestWithContext(ctx, http.MethodGet, `/tasks?filters={"service":["web"],"desired-state":["running"]}`, nil)
			r.Header.Set("User-Agent", "Traefik 3.7")
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			if body := w.Body.String(); strings.Contains(body, `"t1"`) != want || strings.Contains(body, "confidential") {
				t.Errorf("the role %v got %s", role, body)
			}
		}
	})
}

func noServices() ([]*api.Service, error) { return nil, nil }
