package dockerapi_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"skep/internal/docker/dockerapi"
)

// proxyTo serves a handler in front of an engine with API 1.41. It has no gRPC connection, so a
// request that depends on the manager fails.
func proxyTo(t *testing.T, serve http.HandlerFunc) (proxy, engine *httptest.Server) {
	engine = startEngine(t, "1.41", serve)
	proxy = httptest.NewServer(dockerapi.New(dockerapi.Config{Engine: engine.Listener.Addr().String()}))
	t.Cleanup(proxy.Close)
	return proxy, engine
}

func startEngine(t *testing.T, version string, serve http.HandlerFunc) *httptest.Server {
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.Handle("/", serve)
	mux.HandleFunc("/_ping", func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Api-Version", version) })
	engine := &httptest.Server{Listener: listener, Config: &http.Server{Handler: mux}}
	engine.Start()
	t.Cleanup(engine.Close)
	return engine
}

func TestOlderEngine(t *testing.T) {
	proxy, engine := proxyTo(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %s%s", r.URL.Path, r.URL.Query().Get("filters"), body)
	})
	target, _ := url.Parse(proxy.URL)
	docker := client{t, httputil.NewSingleHostReverseProxy(target), http.Header{}}
	const subpath = `{"HostConfig":{"Mounts":[{"VolumeOptions":{"Subpath":"a"}}]}}`
	docker.expect("GET /v1.50/containers/json", 200, "/v1.41/containers/json")
	docker.expect("GET /v1.30/containers/json", 200, "/v1.30/containers/json")
	docker.expect(`POST /containers/create {"cmd": "x",  "New":1}`, 200, `/v1.41/containers/create {"cmd": "x",  "New":1}`)
	docker.expect("POST /v1.50/containers/create "+subpath, 400, "Subpath requires API version 1.45")
	docker.expect("POST /v1.41/containers/create "+subpath, 200, subpath)
	docker.expect("POST /v1.50/containers/x/stop?signal=INT", 400, "signal requires")
	docker.expect("POST /v1.50/volumes/prune", 400, "named volumes")
	docker.expect(`POST /v1.50/volumes/prune?filters={"all":["true"],"label":["a"]}`, 200, `prune {"label":["a"]}`)
	docker.expect("GET /v1.52/system/df", 400, "DOCKER_API_VERSION=1.41")
	docker.expect("GET /v1.51/system/df", 200, "/v1.41/system/df")
	docker.expect("GET /system/df", 200, "/v1.41/system/df")
	docker.expect("POST /swarm%2Fleave", 404, "")
	engine.Close()
	docker.expect("GET /containers/json", 503, "cannot reach the Docker Engine")
}

func TestHijacking(t *testing.T) {
	proxy, _ := proxyTo(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "missing") {
			http.NotFound(w, r)
			return
		}
		conn, in, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 200 OK\r\n\r\n")
		stdin, _ := io.ReadAll(in)
		conn.Write(bytes.ToUpper(stdin))
	})
	for _, upgrade := range []string{"", "Connection: Upgrade\r\nUpgrade: tcp\r\n"} {
		for name, want := range map[string]string{"x": "EARLY LATE", "missing": "not found"} {
			conn, err := net.Dial("tcp", proxy.Listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(conn, "POST /containers/%s/attach HTTP/1.1\r\nHost: docker\r\n%s\r\nearly", name, upgrade)
			out := bufio.NewReader(conn)
			out.ReadString('\n')
			if name == "x" { // after an error, the server must close the connection by itself
				fmt.Fprint(conn, " late")
				conn.(*net.TCPConn).CloseWrite()
			}
			if got, _ := io.ReadAll(out); !strings.Contains(string(got), want) {
				t.Errorf("%s with %q: got %q, want %q", name, upgrade, got, want)
			}
			conn.Close()
		}
	}
}
