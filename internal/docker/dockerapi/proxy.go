package dockerapi

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync"
)

// hijackedPaths become raw streams even if the client sends no Upgrade header.
var hijackedPaths = regexp.MustCompile(`^/(containers/.+/attach|exec/.+/start)$`)

// forward passes a request to the engine and streams the response back.
func (e *engine) forward(w http.ResponseWriter, r *http.Request) error {
	// The engine decodes a path before routing it, so /swarm%2Fleave would take it out of the swarm.
	if strings.HasPrefix(r.URL.Path, "/swarm/") {
		return errorf(http.StatusNotFound, "page not found")
	}
	v, err := e.negotiate(r.Context())
	if err != nil {
		return err
	}
	query, err := downgrade{from: apiVersion(r.Context()), to: v}.apply(r)
	if err != nil {
		return err
	}
	if err := e.record(r); err != nil {
		return err
	}
	target := engineURL("/v"+v+r.URL.Path, query)
	if r.Header.Get("Upgrade") != "" || hijackedPaths.MatchString(r.URL.Path) {
		return e.tunnel(w, r, target)
	}
	// Builds and imports report progress while the client is still uploading.
	if err := http.NewResponseController(w).EnableFullDuplex(); err != nil {
		return err
	}
	proxy := httputil.ReverseProxy{
		Rewrite:       func(p *httputil.ProxyRequest) { p.Out.URL, p.Out.Host = target, target.Host },
		Transport:     e.transport,
		FlushInterval: -1,
		ErrorLog:      slog.NewLogLogger(e.log.Handler(), slog.LevelDebug),
		ErrorHandler:  func(w http.ResponseWriter, _ *http.Request, err error) { writeError(w, e.unreachable(err)) },
		ModifyResponse: func(resp *http.Response) error {
			for name := range w.Header() { // Skep's own headers win
				resp.Header.Del(name)
			}
			return nil
		},
	}
	proxy.ServeHTTP(w, r)
	return nil
}

// tunnel sends r on a new connection, then copies bytes both ways until the engine closes it.
func (e *engine) tunnel(w http.ResponseWriter, r *http.Request, target *url.URL) error {
	var copying sync.WaitGroup
	defer copying.Wait()
	backend, err := e.dial(r.Context())
	if err != nil {
		return e.unreachable(err)
	}
	defer backend.Close()
	defer context.AfterFunc(r.Context(), func() { backend.Close() })()

	// If the engine does not hijack the connection it must close it. Otherwise the client's next
	// request would bypass Skep.
	out := r.Clone(r.Context())
	out.URL, out.Host = target, target.Host
	out.Header.Set("Connection", "close")
	if r.Header.Get("Upgrade") != "" {
		out.Header.Set("Connection", "Upgrade, close")
	}
	if err := out.Write(backend); err != nil {
		return e.unreachable(err)
	}

	client, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return err
	}
	defer client.Close()
	defer context.AfterFunc(r.Context(), func() { client.Close() })()
	// A copy error means that one side hung up, which the other side learns from the close.
	copying.Go(func() {
		_, _ = io.Copy(backend, io.MultiReader(io.LimitReader(buffered, int64(buffered.Reader.Buffered())), client))
		_ = backend.(*net.UnixConn).CloseWrite() // end of stdin; output continues
	})
	_, _ = io.Copy(client, backend)
	return nil
}
