package dashboard

import (
	"bufio"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/internal/access/uitoken"
)

func TestDataNeedsAToken(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, path := range []string{"/", "/services", "/services/web", "/nodes", "/nodes/m1", "/tasks/x", "/search?q=m1", "/logs?service=web"} {
		for _, token := range []string{"", f.token + "A"} {
			if w := f.get("http://localhost/data"+path, token); w.Code != http.StatusUnauthorized {
				t.Errorf("%s with token %q: status %d", path, token, w.Code)
			}
		}
		if w := f.get("http://localhost"+path, f.token); strings.Contains(w.Body.String(), "host-m1") {
			t.Errorf("%s contains data", path)
		}
	}
	f.page("/", "host-m1")
	f.worker.Store(true)
	if w := f.get("http://localhost/data/", f.token); w.Code != http.StatusServiceUnavailable {
		t.Errorf("on a worker: status %d", w.Code)
	}
}

func TestTokenNewerThanTheReplica(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	stored, _ := f.store.Read().Resources.Get("token")
	f.revoke()
	f.leaderless.Store(true)
	if w := f.get("http://localhost/data/", f.token); w.Code != http.StatusServiceUnavailable {
		t.Errorf("without a leader: status %d, want 503, so that the browser keeps the token", w.Code)
	}
	f.leaderless.Store(false)
	f.catchUp = func() { f.create(&api.Resource{Id: stored.Id, Kind: stored.Kind, Annotations: stored.Annotations}) }
	f.page("/", "host-m1")
}

func TestHostAndHeaders(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for host, want := range map[string]int{
		"localhost": 200, "127.0.0.1:9000": 200, "[::1]:80": 200,
		"example.com": 421, "localhost.example.com": 421, "127.0.0.1.example.com:80": 421,
	} {
		for _, path := range []string{"/", "/data/", "/assets/app.js"} {
			w := f.get("http://"+host+path, f.token)
			if w.Code != want {
				t.Errorf("%s%s: status %d, want %d", host, path, w.Code, want)
			}
			if policy := w.Header().Get("Content-Security-Policy"); !strings.HasPrefix(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
				t.Errorf("%s%s: content security policy %q", host, path, policy)
			}
		}
	}
}

// stream opens an event stream. next returns false once the server has closed it.
func (f *fixture) stream(path string) (next func() (event, bool)) {
	server := httptest.NewServer(f.handler)
	f.t.Cleanup(server.Close)
	r, _ := http.NewRequestWithContext(f.t.Context(), http.MethodGet, server.URL+"/data"+path, nil)
	r.Header = http.Header{"Accept": {eventStreamType}, "Authorization": {"Bearer " + f.token}}
	response, err := server.Client().Do(r)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { response.Body.Close() })
	lines := bufio.NewScanner(response.Body)
	return func() (e event, open bool) {
		for lines.Scan() {
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				if err := json.Unmarshal([]byte(data), &e); err != nil {
					f.t.Fatal(err)
				}
				return e, true
			}
		}
		return e, false
	}
}

func TestOpenOverviewReusesItsHealthReport(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, open := newFixture(t), &polls{}
		expect := func(when string, want int64) {
			t.Helper()
			get := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
			f.server.health(request{get, fixtureManager{f}, f.store.Read(), time.Now(), open})
			if got := f.healthReports.Swap(0); got != want {
				t.Errorf("%s: the leader made %d reports, want %d", when, got, want)
			}
		}
		expect("at first", 1)
		time.Sleep(refreshInterval)
		expect("without a change", 0)
		f.create(newNode("w1"))
		expect("after a change", 1)
		time.Sleep(healthLifetime)
		expect("later", 1)
	})
}

func TestStreamSendsOnlyChanges(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	next := f.stream("/nodes")
	if e, _ := next(); !strings.Contains(e.HTML, "host-m1") {
		t.Fatalf("first event: %+v", e)
	}
	if e, open := next(); e.HTML != "" || !open {
		t.Fatalf("got %+v, want a heartbeat", e)
	}
	f.create(newNode("w1"))
	for e, open := next(); !strings.Contains(e.HTML, "host-w1"); e, open = next() {
		if !open {
			t.Fatal("the stream ended without the new node")
		}
	}
}

func TestStreamsEndWithTheirToken(t *testing.T) {
	t.Parallel()
	for name, invalidate := range map[string]func(*fixture){
		"revoked": (*fixture).revoke,
		"expired": func(f *fixture) { f.clockOffset.Store(int64(uitoken.DefaultTTL)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			web := newService("web", 1)
			f.create(web, newTask(web, 1, "m1", api.TaskState_RUNNING, ""))
			streams := []func() (event, bool){f.stream("/nodes"), f.stream("/logs?service=web")}
			invalidate(f)
			f.create(newNode("later"))
			f.logs <- &api.LogMessage{Context: &api.LogContext{TaskId: "web-1"}, Data: []byte("later\n")}
			for _, next := range streams {
				for e, open := next(); open; e, open = next() {
					if strings.Contains(e.HTML, "later") || len(e.Lines) > 0 {
						t.Fatalf("received %+v", e)
					}
				}
			}
		})
	}
}

func TestEndpointCheck(t *testing.T) {
	t.Parallel()
	for endpoint, want := range map[Endpoint]string{
		{}:                     "",
		{Addr: "127.0.0.1:0"}:  "",
		{Addr: "[::1]:80"}:     "",
		{Addr: "localhost:80"}: "",
		{":80", "cert", "key"}: "",
		{Addr: ":80"}:          "unencrypted",
		{Addr: "0.0.0.0:80"}:   "unencrypted",
		{Addr: "manager:80"}:   "unencrypted",
		{Addr: "8420"}:         "not an address",
		{":80", "cert", ""}:    "both or neither",
		{CertFile: "cert.pem"}: "without --listen-ui",
	} {
		if err := endpoint.Check(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", endpoint, err, want)
		}
	}
}

// writeCertificate writes a self-signed certificate and its key to path, and returns a pool that trusts it.
func writeCertificate(t *testing.T, path, name string) *x509.CertPool {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	key, _ := x509.MarshalPKCS8PrivateKey(private)
	data := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(data)
	return pool
}

func TestTLS(t *testing.T) {
	t.Parallel()
	f, path := newFixture(t), filepath.Join(t.TempDir(), "ui.pem")
	roots := writeCertificate(t, path, "swarm.test")
	l, err := Endpoint{"127.0.0.1:0", path, path}.Listen(t.Context(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = f.server.Serve(t.Context(), l) })
	t.Cleanup(serving.Wait)
	if !strings.HasPrefix(l.URL(), "https://swarm.test:") {
		t.Errorf("URL is %s", l.URL())
	}
	expect := func(host string, want int) {
		t.Helper()
		transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "swarm.test"}, ForceAttemptHTTP2: true}
		defer transport.CloseIdleConnections()
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+l.Addr().String()+"/data/", nil)
		r.Host, r.Header = host, http.Header{"Authorization": {"Bearer " + f.token}}
		response, err := transport.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if body, _ := io.ReadAll(response.Body); response.StatusCode != want {
			t.Errorf("host %s: status %d, want %d: %s", host, response.StatusCode, want, body)
		}
	}
	expect("swarm.test:443", http.StatusOK)
	expect("other.test", http.StatusMisdirectedRequest)

	roots = writeCertificate(t, path, "swarm.test")
	expect("swarm.test", http.StatusOK) // with the renewed certificate
	if err := os.Truncate(path, 10); err != nil {
		t.Fatal(err)
	}
	expect("swarm.test", http.StatusOK) // with the last valid one
}
