package dockerapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/moby/moby/api/types/common"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client/pkg/versions"

	"skep/internal/engine/engineclient"
)

// engineTimeout limits how long a hung engine delays a response that merges both sources.
const engineTimeout = 10 * time.Second

// engine is a client of the local Docker Engine.
type engine struct {
	socket    string
	transport *http.Transport
	log       *slog.Logger
	accessed  func(ctx context.Context, action, detail string) // see Config.Accessed
}

func newEngine(socket string, log *slog.Logger) *engine {
	e := &engine{socket: socket, log: log}
	e.transport = &http.Transport{
		DialContext:        func(ctx context.Context, _, _ string) (net.Conn, error) { return e.dial(ctx) },
		DisableCompression: true,
		IdleConnTimeout:    time.Minute,
	}
	return e
}

func (e *engine) dial(ctx context.Context) (net.Conn, error) {
	return engineclient.Dial(ctx, e.socket)
}

func (e *engine) unreachable(err error) *httpError {
	return errorf(http.StatusServiceUnavailable, "cannot reach the Docker Engine at %s: %v; check that dockerd is running", e.socket, err)
}

func engineURL(path, query string) *url.URL {
	return &url.URL{Scheme: "http", Host: "docker", Path: path, RawQuery: query}
}

func (e *engine) send(ctx context.Context, method string, target *url.URL) (*http.Response, error) {
	req := &http.Request{Method: method, URL: target, Header: http.Header{}}
	resp, err := e.transport.RoundTrip(req.WithContext(ctx))
	if err != nil {
		return nil, e.unreachable(err)
	}
	return resp, nil
}

func (e *engine) ping(ctx context.Context) (http.Header, error) {
	resp, err := e.send(ctx, http.MethodHead, engineURL("/_ping", ""))
	if err != nil {
		return nil, err
	}
	return resp.Header, resp.Body.Close()
}

// negotiate returns the lower of the request's API version and the engine's. The result is not
// cached, because the engine may be upgraded or downgraded at any time.
func (e *engine) negotiate(ctx context.Context) (string, error) {
	header, err := e.ping(ctx)
	if err != nil {
		return "", err
	}
	if supported := cmp.Or(header.Get("Api-Version"), minAPIVersion); versions.LessThan(supported, apiVersion(ctx)) {
		return supported, nil
	}
	return apiVersion(ctx), nil
}

// open sends a request without a body and returns the body of a successful response. It uses the
// API version closest to the client's that the engine accepts.
func (e *engine) open(ctx context.Context, method, path string, params url.Values) (io.ReadCloser, error) {
	v, err := e.negotiate(ctx)
	if err == nil && method != http.MethodGet { // Skep's own reads are all routine
		err = e.record((&http.Request{Method: method, URL: engineURL(path, params.Encode())}).WithContext(ctx))
	}
	if err != nil {
		return nil, err
	}
	body, err := e.openURL(ctx, method, engineURL("/v"+v+path, params.Encode()))
	// A ping does not reveal the engine's minimum, and /version is too slow to precede every request.
	if rejected, ok := errors.AsType[*httpError](err); ok && rejected.code == http.StatusBadRequest {
		if oldest := e.minVersion(ctx); versions.LessThan(v, oldest) {
			return e.openURL(ctx, method, engineURL("/v"+oldest+path, params.Encode()))
		}
	}
	return body, err
}

// minVersion returns the oldest API version that the engine accepts, or "" if it does not say.
func (e *engine) minVersion(ctx context.Context) string {
	body, err := e.openURL(ctx, http.MethodGet, engineURL("/version", ""))
	if err != nil {
		return ""
	}
	defer body.Close()
	var v system.VersionResponse
	if json.NewDecoder(body).Decode(&v) != nil {
		return ""
	}
	return v.MinAPIVersion
}

func (e *engine) openURL(ctx context.Context, method string, target *url.URL) (io.ReadCloser, error) {
	resp, err := e.send(ctx, method, target)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusOK {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	var failure common.ErrorResponse
	if json.NewDecoder(resp.Body).Decode(&failure) != nil {
		return nil, errorf(http.StatusBadGateway, "unexpected response from the Docker Engine: %s", resp.Status)
	}
	return nil, &httpError{resp.StatusCode, failure.Message}
}

// callEngine decodes the engine's response to a request. If e is nil, nothing is found.
func callEngine[T any](ctx context.Context, e *engine, method, path string, params url.Values) (T, error) {
	var v T
	if e == nil {
		return v, errorf(http.StatusNotFound, noEngine)
	}
	body, err := e.open(ctx, method, path, params)
	if err != nil {
		return v, err
	}
	defer body.Close()
	if err := json.NewDecoder(body).Decode(&v); err != nil {
		return v, errorf(http.StatusBadGateway, "unexpected response from the Docker Engine: %v", err)
	}
	return v, nil
}

func getFromEngine[T any](ctx context.Context, e *engine, path string, params url.Values) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, engineTimeout)
	defer cancel()
	return callEngine[T](ctx, e, http.MethodGet, path, params)
}
