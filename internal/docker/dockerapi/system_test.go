package dockerapi_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/internal/docker/dockerapi"
	"skep/store"
)

// workerConn answers Local.Status as a running worker.
type workerConn struct{ grpc.ClientConnInterface }

func (workerConn) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	self, ok := reply.(*skep.StatusResponse)
	if !ok {
		return status.Error(codes.FailedPrecondition, "this node is a worker")
	}
	self.State = skep.StatusResponse_RUNNING
	return nil
}

// pairedWorker returns a client of a worker whose engine answers every request with body.
func pairedWorker(t *testing.T, version, body string) client {
	engine := startEngine(t, version, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) })
	return client{t, dockerapi.New(dockerapi.Config{Conn: workerConn{}, Engine: engine.Listener.Addr().String()}), http.Header{}}
}

func TestAnnouncedVersion(t *testing.T) {
	for engine, want := range map[string]string{"1.41": "1.44", "1.51": "1.51", "1.100": "1.57"} {
		docker := pairedWorker(t, engine, `{"ApiVersion":"`+engine+`"}`)
		if got := parse[struct{ APIVersion string }](t, docker.expect("GET /v1.57/version", 200, "")).APIVersion; got != want {
			t.Errorf("engine %s: /version announces %s, want %s", engine, got, want)
		}
		w := httptest.NewRecorder()
		docker.handler.ServeHTTP(w, httptest.NewRequest(http.MethodHead, "/_ping", nil))
		if got := w.Header().Get("Api-Version"); got != want {
			t.Errorf("engine %s: /_ping announces %s, want %s", engine, got, want)
		}
	}
}

func TestTraefikDoesNotWaitForTheEngine(t *testing.T) {
	engine := startEngine(t, "1.51", func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the engine was asked for %s", r.URL) })
	config := dockerapi.Config{Conn: workerConn{}, Engine: engine.Listener.Addr().String(), Store: func() *store.Store { return nil }}
	traefik := client{t, dockerapi.New(config), http.Header{"User-Agent": {"Traefik 3.7"}}}
	traefik.expect("GET /v1.51/version", 200, `"ApiVersion":"1.57"`)
}

func TestWorkerAddress(t *testing.T) {
	docker := pairedWorker(t, "1.41", `{"Swarm":{"NodeAddr":"192.0.2.7"}}`)
	docker.expect("GET /info", 200, `"NodeAddr":"192.0.2.7","LocalNodeState":"active"`)
}

func TestEngineContributesOnlyLocalEvents(t *testing.T) {
	docker := pairedWorker(t, "1.41", `{"Type":"service","scope":"swarm"} {"Type":"container","scope":"local"}`)
	if got := docker.expect("GET /events?until=1", 200, "container"); strings.Contains(got, "service") {
		t.Errorf("the engine's copy of a swarm event was passed on: %s", got)
	}
}
