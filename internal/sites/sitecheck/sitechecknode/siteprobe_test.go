package sitechecknode

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
)

func TestRequest(t *testing.T) {
	t.Parallel()
	application := httptest.NewServer(http.HandlerFunc(http.NotFound))
	defer application.Close()
	backend, _ := url.Parse(application.URL)
	proxy := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.UserAgent() != UserAgent || r.URL.Path != "/path" || r.TLS != nil && r.TLS.ServerName != r.Host {
			t.Errorf("got the request %+v", r)
		}
		switch secure := r.TLS != nil; {
		case r.Host == "relayed":
			httputil.NewSingleHostReverseProxy(backend).ServeHTTP(w, r)
		case r.Host == "empty":
			http.Error(w, "no available server", http.StatusServiceUnavailable)
		case r.Host == "hints":
			w.WriteHeader(http.StatusEarlyHints)
			w.WriteHeader(http.StatusBadGateway)
		case r.Host == "closes":
			panic(http.ErrAbortHandler)
		case r.Host == "plain" && !secure:
		case !secure:
			http.Redirect(w, r, "https://"+r.Host, http.StatusMovedPermanently)
		default:
			http.NotFound(w, r)
		}
	})
	servers := map[uint32]*httptest.Server{80: httptest.NewServer(proxy), 443: httptest.NewTLSServer(proxy)}
	defer servers[80].Close()
	defer servers[443].Close()
	dial := func(ctx context.Context, port uint32) (net.Conn, error) {
		if servers[port] == nil {
			return nil, errors.New("connection refused")
		}
		return new(net.Dialer).DialContext(ctx, "tcp", servers[port].Listener.Addr().String())
	}
	secure, plain, closed := &skep.EntryPoint{Port: 443, Tls: true}, &skep.EntryPoint{Port: 80}, &skep.EntryPoint{Port: 1}
	for _, test := range []struct {
		host      string
		entries   []*skep.EntryPoint
		handshake bool
		fault     skep.SiteFault
		status    uint32
	}{
		{host: "relayed", status: 404},
		{host: "unknown", status: 404, fault: skep.SiteFault_SITE_FAULT_NO_ROUTER},
		{host: "unknown", handshake: true},
		{host: "empty", status: 503, fault: skep.SiteFault_SITE_FAULT_NO_SERVER},
		{host: "hints", status: 502, fault: skep.SiteFault_SITE_FAULT_BAD_GATEWAY},
		{host: "closes", fault: skep.SiteFault_SITE_FAULT_REFUSED},
		{host: "plain", status: 200},
		{host: "behind-a-tunnel", entries: []*skep.EntryPoint{closed, plain}, status: 301},
	} {
		request := &skep.SiteRequest{Host: test.host, Path: "/path", EntryPoints: test.entries, HandshakeOnly: test.handshake}
		if test.entries == nil {
			request.EntryPoints = []*skep.EntryPoint{secure, plain}
		}
		r := &skep.NodeRequestSites{Requests: []*skep.SiteRequest{request}, Timeout: durationpb.New(time.Hour)}
		got := new(Client).Request(t.Context(), dial, r).Answers[0]
		overTLS := test.status != 200 && test.status != 301
		if got.Fault != test.fault || got.Status != test.status || (got.Certificate != nil) != overTLS {
			t.Errorf("%s: got %v", test.host, got)
		}
	}
}

func TestRequestEndsWithoutAResponse(t *testing.T) {
	t.Parallel()
	conn, peer := net.Pipe()
	defer peer.Close()
	request := &skep.SiteRequest{Host: "silent", Path: "/", EntryPoints: []*skep.EntryPoint{{Port: 80}}}
	r := &skep.NodeRequestSites{Requests: []*skep.SiteRequest{request}, Timeout: durationpb.New(time.Millisecond)}
	got := new(Client).Request(t.Context(), func(context.Context, uint32) (net.Conn, error) { return conn, nil }, r).Answers[0]
	if got.Fault != skep.SiteFault_SITE_FAULT_TIMEOUT {
		t.Errorf("got %v", got)
	}
}
