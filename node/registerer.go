package node

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// scopedRegisterer tracks its collectors so that they can be unregistered together. A
// node that is promoted a second time registers the same metric names again.
type scopedRegisterer struct {
	prometheus.Registerer

	mu         sync.Mutex
	collectors []prometheus.Collector
}

// Register implements prometheus.Registerer.
func (l *scopedRegisterer) Register(c prometheus.Collector) error {
	if err := l.Registerer.Register(c); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.collectors = append(l.collectors, c)
	return nil
}

// MustRegister implements prometheus.Registerer.
func (l *scopedRegisterer) MustRegister(collectors ...prometheus.Collector) {
	for _, c := range collectors {
		if err := l.Register(c); err != nil {
			panic(err)
		}
	}
}

func (l *scopedRegisterer) unregisterAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.collectors {
		l.Unregister(c)
	}
	l.collectors = nil
}
