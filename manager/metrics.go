package manager

import (
	"errors"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"skep/api"
	"skep/internal/health/statemetrics"
	"skep/rpc"
	"skep/store/loop"
)

// registerMetrics registers the manager's own metrics and those of its leader components.
func (m *Manager) registerMetrics(reg prometheus.Registerer) (err error) {
	if m.metrics, err = loop.NewMetrics(reg); err != nil {
		return err
	}
	m.stateMetrics = statemetrics.New(m.store)
	flag := func(name, help string, value func() bool) error {
		return reg.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return oneIf(value()) }))
	}
	return errors.Join(
		flag("swarm_manager_leader", "1 if this manager is the leader, otherwise 0.", m.Leading),
		flag("skep_manager_has_leader", "1 if this manager knows a leader, otherwise 0.", func() bool {
			leader, _ := m.leader.get()
			return leader != rpc.LeaderInfo{}
		}),
		flag("skep_manager_disk_full", "1 if the disk of this manager's raft log is full, otherwise 0.", func() bool {
			return m.localDiskStatus().GetError() != ""
		}),
		reg.Register(m.stateMetrics),
		reg.Register(memberMetrics{
			m:         m,
			voters:    prometheus.NewDesc("skep_manager_voters", "Managers that vote.", nil, nil),
			reachable: prometheus.NewDesc("skep_manager_reachable_voters", "Voting managers that the leader can reach, including itself.", nil, nil),
			member:    prometheus.NewDesc("skep_manager_reachable", "1 if the leader can reach a manager, otherwise 0.", []string{"manager", "addr"}, nil),
		}),
	)
}

// memberMetrics reports raft membership. Only the leader tracks the other members, so followers
// export nothing.
type memberMetrics struct {
	m                         *Manager
	voters, reachable, member *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (c memberMetrics) Describe(out chan<- *prometheus.Desc) {
	out <- c.voters
	out <- c.reachable
	out <- c.member
}

// Collect implements prometheus.Collector.
func (c memberMetrics) Collect(out chan<- prometheus.Metric) {
	if !c.m.Leading() {
		return
	}
	status := group{c.m}.status()
	var voters, reachableVoters float64
	for _, member := range status.Members {
		reachable := oneIf(member.GetStatus().GetReachability() == api.RaftMemberStatus_REACHABLE)
		if !slices.Contains(status.Learners, member.GetRaftId()) {
			voters, reachableVoters = voters+1, reachableVoters+reachable
		}
		metric, err := prometheus.NewConstMetric(c.member, prometheus.GaugeValue, reachable, c.m.nameOf(member.GetNodeId()), member.GetAddr())
		if err != nil {
			metric = prometheus.NewInvalidMetric(c.member, err)
		}
		out <- metric
	}
	out <- prometheus.MustNewConstMetric(c.voters, prometheus.GaugeValue, voters)
	out <- prometheus.MustNewConstMetric(c.reachable, prometheus.GaugeValue, reachableVoters)
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
