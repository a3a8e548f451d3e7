package siteprobe

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
)

// table returns the content of /proc/net/tcp with some listeners, and a connection after them.
func table(listeners ...string) *fstest.MapFile {
	text := "sl local_address rem_address st\n"
	for _, listener := range listeners {
		address := netip.MustParseAddrPort(listener)
		text += "0: "
		for word := range slices.Chunk(address.Addr().AsSlice(), 4) {
			text += fmt.Sprintf("%08X", binary.NativeEndian.Uint32(word))
		}
		text += fmt.Sprintf(":%04X 00000000:0000 0A\n", address.Port())
	}
	return &fstest.MapFile{Data: []byte(text + "9: 00000000:0001 00000000:0002 01\n")}
}

func TestListening(t *testing.T) {
	t.Parallel()
	proc := fstest.MapFS{"tcp": table("127.0.0.11:40000", "127.0.0.1:80")}
	if got, err := Listening(proc); err != nil || !slices.Equal(got, []string{"127.0.0.1:80"}) {
		t.Errorf("without IPv6: got %v, %v", got, err)
	}
	proc["tcp6"] = table("[::1]:81", "[::ffff:10.0.0.2]:82")
	if got, err := Listening(proc); err != nil || !slices.Equal(got, []string{"127.0.0.1:80", "[::1]:81", "10.0.0.2:82"}) {
		t.Errorf("got %v, %v", got, err)
	}
	if got, err := Listening(fstest.MapFS{}); err == nil {
		t.Errorf("a process that has ended listens on %v", got)
	}
}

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
