package rpc

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Metrics counts requests under the conventional grpc_server_* names. A nil *Metrics is
// valid and records nothing.
type Metrics struct {
	started, handled, received, sent, panics *prometheus.CounterVec
	seconds                                  *prometheus.HistogramVec
}

// NewMetrics registers the series of gRPC servers. All servers of a process
// share one.
func NewMetrics(registry prometheus.Registerer) *Metrics {
	labels := []string{"grpc_type", "grpc_service", "grpc_method"}
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
		registry.MustRegister(c)
		return c
	}
	m := &Metrics{
		started:  counter("grpc_server_started_total", "RPCs started.", labels...),
		handled:  counter("grpc_server_handled_total", "RPCs completed, by status code.", append(labels[:3:3], "grpc_code")...),
		received: counter("grpc_server_msg_received_total", "Messages received from clients.", labels...),
		sent:     counter("grpc_server_msg_sent_total", "Messages sent to clients.", labels...),
		panics:   counter("skep_rpc_panics_total", "Requests that panicked.", "grpc_service", "grpc_method"),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "grpc_server_handling_seconds", Help: "RPC duration in seconds.", Buckets: prometheus.DefBuckets,
		}, labels),
	}
	registry.MustRegister(m.seconds)
	return m
}

func (m *Metrics) panicked(fullMethod string) {
	if m == nil {
		return
	}
	service, name := splitMethod(fullMethod)
	m.panics.WithLabelValues(service, name).Inc()
}

// series caches one method's metrics to avoid label lookups on every request.
type series struct {
	started, received, sent, ok prometheus.Counter
	seconds                     prometheus.Observer
}

func (m *Metrics) of(kind, service, name string) *series {
	return &series{
		started:  m.started.WithLabelValues(kind, service, name),
		received: m.received.WithLabelValues(kind, service, name),
		sent:     m.sent.WithLabelValues(kind, service, name),
		ok:       m.handled.WithLabelValues(kind, service, name, codes.OK.String()),
		seconds:  m.seconds.WithLabelValues(kind, service, name),
	}
}

// call is one request that is being observed.
type call struct {
	s      *server
	kind   string
	method *method
	began  time.Time
	series *series // nil if metrics are disabled
}

func (s *server) begin(kind, fullMethod string) call {
	c := call{s: s, kind: kind, method: s.methods[fullMethod], began: time.Now()}
	if c.method == nil { // clients must not control label values
		c.method = &s.unregistered
	}
	if s.cfg.Metrics != nil {
		c.series = c.method.series.Load()
		if c.series == nil {
			c.series = s.cfg.Metrics.of(kind, c.method.service, c.method.name)
			c.method.series.Store(c.series)
		}
		c.series.started.Inc()
	}
	return c
}

func (c *call) received() {
	if c.series != nil {
		c.series.received.Inc()
	}
}

func (c *call) sent() {
	if c.series != nil {
		c.series.sent.Inc()
	}
}

// end maps the error, counts and logs it.
func (c *call) end(ctx context.Context, err error) error {
	err = statusOf(err)
	if c.series != nil {
		if err == nil {
			c.series.ok.Inc()
		} else {
			c.s.cfg.Metrics.handled.WithLabelValues(c.kind, c.method.service, c.method.name, status.Code(err).String()).Inc()
		}
		c.series.seconds.Observe(time.Since(c.began).Seconds())
	}
	if err != nil && c.s.cfg.Log.Enabled(ctx, slog.LevelDebug) {
		id, _ := c.s.identify(ctx) // ctx does not carry the caller at this layer
		c.s.cfg.Log.DebugContext(ctx, "request failed", slog.String("rpc.service", c.method.service), slog.String("rpc.method", c.method.name),
			slog.String("node.id", id.NodeID), slog.Duration("took", time.Since(c.began)), slog.Any("error", err))
	}
	return err
}

func (s *server) observeUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	c := s.begin("unary", info.FullMethod)
	c.received()
	resp, err := s.admitUnary(ctx, req, info, next)
	if err == nil {
		c.sent()
	}
	return resp, c.end(ctx, err)
}

// observeStream begins a call, which the caller must end.
func (s *server) observeStream(ss grpc.ServerStream, info *grpc.StreamServerInfo) *observedStream {
	kind := "bidi_stream"
	switch {
	case !info.IsClientStream:
		kind = "server_stream"
	case !info.IsServerStream:
		kind = "client_stream"
	}
	return &observedStream{ServerStream: ss, call: s.begin(kind, info.FullMethod)}
}

// observedStream counts messages.
type observedStream struct {
	grpc.ServerStream
	call call
}

func (s *observedStream) SendMsg(m any) error {
	err := s.ServerStream.SendMsg(m)
	if err == nil {
		s.call.sent()
	}
	return err
}

func (s *observedStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if err == nil {
		s.call.received()
	}
	return err
}
