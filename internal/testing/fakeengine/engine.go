package fakeengine

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"sync/atomic"
	"testing"

	"github.com/moby/moby/client/pkg/versions"
)

// Engine is a running fake engine.
type Engine struct {
	// Socket is the path of its unix socket.
	Socket string

	accepts atomic.Pointer[versionRange]
	serve   http.HandlerFunc
}

type versionRange struct{ oldest, newest string }

// Start runs an engine that accepts the API versions from oldest to newest, until the test ends.
// serve receives requests with the version still in their path.
func Start(t *testing.T, oldest, newest string, serve http.HandlerFunc) *Engine {
	t.Helper()
	e := &Engine{Socket: filepath.Join(t.TempDir(), "s"), serve: serve}
	e.Upgrade(oldest, newest)
	listener, err := net.Listen("unix", e.Socket)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(e)
	_ = server.Listener.Close()
	server.Listener = listener
	server.Start()
	t.Cleanup(server.Close)
	return e
}

// Upgrade changes the API versions that the engine accepts.
func (e *Engine) Upgrade(oldest, newest string) { e.accepts.Store(&versionRange{oldest, newest}) }

var versionedPath = regexp.MustCompile(`^/v([0-9.]+)(/.*)`)

func (e *Engine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	accepts := e.accepts.Load()
	w.Header().Set("Api-Version", accepts.newest)
	w.Header().Set("Content-Type", "application/json")
	version, path := accepts.newest, r.URL.Path
	if m := versionedPath.FindStringSubmatch(path); m != nil {
		version, path = m[1], m[2]
	}
	switch {
	case versions.LessThan(version, accepts.oldest):
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, `{"message":"the engine requires at least API %s"}`, accepts.oldest)
	case versions.GreaterThan(version, accepts.newest):
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, `{"message":"the engine supports at most API %s"}`, accepts.newest)
	case path == "/_ping":
	case path == "/version":
		fmt.Fprintf(w, `{"Version":"fake","ApiVersion":%q,"MinAPIVersion":%q}`, accepts.newest, accepts.oldest)
	default:
		e.serve(w, r)
	}
}
