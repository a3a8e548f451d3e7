package node

import (
	"errors"
	"math"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sys/unix"

	"skep/internal/sys/vfs"
)

// registerHostMetrics registers the gauges that need no identity, so that a locked or joining node
// has them too.
func (n *node) registerHostMetrics() error {
	if n.cfg.Metrics == nil {
		return nil
	}
	err := registerFlag(n.cfg.Metrics, "skep_node_ready", "1 if /readyz succeeds, otherwise 0.", func() bool { return n.notReadyReason() == "" })
	if n.machine.FS != vfs.OS() {
		return err
	}
	disk := func(name, help string, blocks func(unix.Statfs_t) uint64) error {
		return registerGauge(n.cfg.Metrics, name, help, func() float64 {
			var stat unix.Statfs_t
			if unix.Statfs(n.dir.path, &stat) != nil {
				return math.NaN()
			}
			return float64(blocks(stat)) * float64(stat.Bsize)
		})
	}
	return errors.Join(err,
		disk("skep_node_disk_size_bytes", "Size of the state directory's file system.", func(s unix.Statfs_t) uint64 { return s.Blocks }),
		disk("skep_node_disk_available_bytes", "Free space on the state directory's file system.", func(s unix.Statfs_t) uint64 { return s.Bavail }),
	)
}

// registerMetrics registers gauges for the node's identity and role.
func (n *node) registerMetrics() error {
	if n.cfg.Metrics == nil {
		return nil
	}
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "swarm_node_info", Help: "Always 1; the labels identify the node and its swarm.",
		ConstLabels: prometheus.Labels{"swarm_id": n.identity.ClusterID(), "node_id": n.identity.NodeID()},
	})
	info.Set(1)
	return errors.Join(
		n.cfg.Metrics.Register(info),
		registerFlag(n.cfg.Metrics, "swarm_node_manager", "Whether this node runs a manager: 1 or 0.", func() bool { return n.role.manager.Load() != nil }),
		registerGauge(n.cfg.Metrics, "skep_node_certificate_start_timestamp_seconds", "When this node's certificate became valid.", func() float64 {
			return float64(n.identity.Certificate().NotBefore.Unix())
		}),
		registerGauge(n.cfg.Metrics, "skep_node_certificate_expiry_timestamp_seconds", "When this node's certificate expires.", func() float64 {
			return float64(n.identity.Certificate().NotAfter.Unix())
		}),
		registerGauge(n.cfg.Metrics, "skep_node_root_certificate_expiry_timestamp_seconds", "When the swarm's root certificate expires.", func() float64 {
			return float64(n.identity.Root().Certificates()[0].NotAfter.Unix())
		}),
	)
}

func registerGauge(r prometheus.Registerer, name, help string, value func() float64) error {
	return r.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value))
}

func registerFlag(r prometheus.Registerer, name, help string, value func() bool) error {
	return registerGauge(r, name, help, func() float64 {
		if value() {
			return 1
		}
		return 0
	})
}
