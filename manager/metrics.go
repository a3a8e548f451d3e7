package manager

import "github.com/prometheus/client_golang/prometheus"

func (m *Manager) registerLeader(reg prometheus.Registerer) error {
	return reg.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "swarm_manager_leader", Help: "1 if this manager is the leader, otherwise 0.",
	}, func() float64 {
		if m.Leading() {
			return 1
		}
		return 0
	}))
}
