package dashboard

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"skep/api/skep"
	"skep/model"
)

// maxChunk keeps a message far below gRPC's limit.
const maxChunk = 256 << 10

var errNotLoggedIn = errors.New("open the link that 'swarmctl ui open' has printed; no other token works at this address")

// relayedLogin is the context key of a request that swarmctl has relayed. Its value says whether the browser has logged in there.
type relayedLogin struct{}

// Pages implements skep.v1.DashboardPages. Only admins may call it.
type Pages struct {
	skep.UnimplementedDashboardPagesServer
	running context.Context
	// handler is built on first use, because most managers never need the templates.
	handler func() http.Handler
}

// NewPages returns a server whose responses end when ctx is done.
func NewPages(ctx context.Context, cfg Config) *Pages {
	return &Pages{running: ctx, handler: sync.OnceValue(func() http.Handler { return New(cfg).handler(namesLoopback) })}
}

// GetPage implements skep.DashboardPagesServer.
func (p *Pages) GetPage(r *skep.GetDashboardPageRequest, stream grpc.ServerStreamingServer[skep.DashboardPageChunk]) error {
	target, err := url.ParseRequestURI(r.GetTarget())
	if err != nil {
		return model.Errorf(model.Invalid, "%.100q is not the path of a page", r.GetTarget())
	}
	// The stream's context has the caller's rights, which must not replace the dashboard's own.
	ctx, cancel := context.WithCancel(context.WithValue(p.running, relayedLogin{}, r.GetLoggedIn()))
	defer cancel()
	defer context.AfterFunc(stream.Context(), cancel)()
	request := &http.Request{Method: http.MethodGet, Host: r.GetHost(), URL: target, Header: http.Header{"Accept": {r.GetAccept()}}}
	w := &chunkWriter{stream: stream, header: http.Header{}}
	p.handler().ServeHTTP(w, request.WithContext(ctx))
	return w.FlushError()
}

// chunkWriter is an http.ResponseWriter that sends what it has at each flush.
type chunkWriter struct {
	stream  grpc.ServerStreamingServer[skep.DashboardPageChunk]
	header  http.Header
	status  int
	body    []byte
	started bool
}

func (w *chunkWriter) Header() http.Header { return w.header }

func (w *chunkWriter) WriteHeader(status int) { w.status = status }

func (w *chunkWriter) Write(p []byte) (int, error) {
	w.body = append(w.body, p...)
	return len(p), nil
}

// SetWriteDeadline has no effect: a response that is not read ends with swarmctl's connection.
func (*chunkWriter) SetWriteDeadline(time.Time) error { return nil }

// FlushError is what http.ResponseController calls.
func (w *chunkWriter) FlushError() error {
	if !w.started {
		w.started = true
		first := &skep.DashboardPageChunk{Status: uint32(max(w.status, http.StatusOK)), Headers: map[string]string{}}
		for name, values := range w.header {
			first.Headers[name] = strings.Join(values, ", ")
		}
		if err := w.stream.Send(first); err != nil {
			return err
		}
	}
	body := w.body
	w.body = nil
	for part := range slices.Chunk(body, maxChunk) {
		if err := w.stream.Send(&skep.DashboardPageChunk{Body: part}); err != nil {
			return err
		}
	}
	return nil
}
