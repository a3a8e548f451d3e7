package transport

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

type metrics struct {
	sent, dropped, broken, wrongPeer, snapshot, resumed prometheus.Counter
}

func newMetrics() *metrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	return &metrics{
		sent:      counter("skep_raft_sent_messages_total", "Raft messages sent to other managers."),
		dropped:   counter("skep_raft_dropped_messages_total", "Raft messages dropped because the send queue was full."),
		broken:    counter("skep_raft_connections_broken_total", "Established connections to other managers that were lost."),
		wrongPeer: counter("skep_raft_connections_refused_total", "Connections closed because the peer was not the expected manager."),
		snapshot:  counter("skep_raft_snapshot_sent_bytes_total", "Snapshot bytes sent, including retransmissions."),
		resumed:   counter("skep_raft_snapshot_resumed_total", "Snapshot transfers resumed after an interruption."),
	}
}

func (m *metrics) all() []prometheus.Collector {
	return []prometheus.Collector{m.sent, m.dropped, m.broken, m.wrongPeer, m.snapshot, m.resumed}
}

func (m *metrics) register(registry prometheus.Registerer) error {
	if registry == nil {
		return nil
	}
	var err error
	for _, c := range m.all() {
		err = errors.Join(err, registry.Register(c))
	}
	return err
}

func (m *metrics) unregister(registry prometheus.Registerer) {
	if registry == nil {
		return
	}
	for _, c := range m.all() {
		registry.Unregister(c)
	}
}
