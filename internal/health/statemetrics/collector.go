package statemetrics

import (
	"context"
	"maps"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/health/status"
	"skep/internal/jobs/schedule"
	"skep/manager/allocator"
	"skep/model"
	"skep/store"
)

const (
	minPause, maxPause = time.Second, 30 * time.Second
	// pauseFactor times the duration of a refresh is the pause after it. This limits refreshes to
	// 2% of a core while the state keeps changing.
	pauseFactor = 50
)

// Collector is a prometheus.Collector for the cluster state.
type Collector struct {
	store  *store.Store
	latest atomic.Pointer[gauges]

	descs                                          []*prometheus.Desc
	desired, running, upToDate, completed          *prometheus.Desc
	jobFailed, jobOverdue                          *prometheus.Desc
	backupTime, backupFailed                       *prometheus.Desc
	unknown, restarts, down                        *prometheus.Desc
	state, updateState                             *prometheus.Desc
	subnets, usedSubnets, addresses, usedAddresses *prometheus.Desc
}

// New returns a collector for the state in s.
func New(s *store.Store) *Collector {
	c := &Collector{store: s}
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		d := prometheus.NewDesc(name, help, labels, nil)
		c.descs = append(c.descs, d)
		return d
	}
	c.desired = desc("skep_service_desired_tasks", "Replicas, eligible nodes or total completions of a service.", "service", "mode")
	c.running = desc("skep_service_running_tasks", "Slots with a running task on a connected node.", "service", "mode")
	c.upToDate = desc("skep_service_up_to_date_tasks", "Running slots that need no update.", "service", "mode")
	c.completed = desc("skep_service_completed_tasks", "Slots whose task exited successfully and will not be restarted.", "service", "mode")
	c.unknown = desc("skep_service_unknown_tasks", "Slots whose task is on a disconnected node.", "service", "mode")
	c.restarts = desc("skep_service_restarts", "Consecutive exits in slots whose task has not lasted since.",
		"service", "mode")
	c.down = desc("skep_service_down", "1 if a service should run and has no task, unless it is only starting.", "service")
	c.state = desc("skep_service_state", "1 for the current status of a service, otherwise 0.", "service", "state")
	c.updateState = desc("skep_service_update_state", "1 for the state of a service's latest update, otherwise 0.", "service", "state")
	c.jobFailed = desc("skep_scheduled_job_failed",
		"1 if the last run of a scheduled job failed or timed out.", "service")
	c.jobOverdue = desc("skep_scheduled_job_overdue",
		"1 if a run of a scheduled job is due but has not started.", "service")
	c.backupTime = desc("skep_backup_last_success_timestamp_seconds",
		"When the last good backup of a volume, a folder or the swarm's state began. 0 if it has none.", "name", "node", "id")
	c.backupFailed = desc("skep_backup_failed", "1 if the last backup of some data failed, or if it cannot be saved.", "name", "node", "id")
	c.subnets = desc("skep_address_pool_subnets", "Subnets that an address pool can provide.", "pool")
	c.usedSubnets = desc("skep_address_pool_used_subnets", "Subnets of an address pool that are in use.", "pool")
	c.addresses = desc("skep_network_addresses", "Addresses that a network can provide.", "network")
	c.usedAddresses = desc("skep_network_used_addresses", "Addresses of a network that tasks, services and nodes hold.", "network")
	return c
}

// Run keeps the metrics current until ctx is done.
func (c *Collector) Run(ctx context.Context) error {
	defer c.latest.Store(nil)
	var previous *store.Snapshot
	changing := false
	for {
		began := time.Now()
		if s := c.store.Read(); s != previous || changing {
			var g gauges
			changing = c.measureServices(&g, s)
			c.measureSchedules(&g, s)
			c.measureBackups(&g, s)
			c.measureAddresses(&g, s)
			c.latest.Store(&g)
			previous = s
		}
		select {
		case <-time.After(min(max(pauseFactor*time.Since(began), minPause), maxPause)):
		case <-ctx.Done():
			return nil
		}
	}
}

// measureServices reports whether a status can change as time passes.
func (c *Collector) measureServices(g *gauges, s *store.Snapshot) (changing bool) {
	updateStates := maps.Clone(api.UpdateStatus_UpdateState_name)
	delete(updateStates, int32(api.UpdateStatus_UNKNOWN)) // it means that there was no update
	for svc := range s.Services.All() {
		of := status.Service(time.Now(), s, svc)
		name, mode := store.NameOf(svc), strings.ReplaceAll(model.ModeName(svc.GetSpec()), " ", "-")
		g.add(c.desired, of.GetDesired(), name, mode)
		g.add(c.running, of.GetRunning(), name, mode)
		g.add(c.upToDate, of.GetUpToDate(), name, mode)
		g.add(c.completed, of.GetCompleted(), name, mode)
		g.add(c.unknown, of.GetUnknown(), name, mode)
		g.add(c.restarts, of.GetRestarts(), name, mode)
		g.addFlag(c.down, of.GetDown(), name)
		g.addEnum(c.state, skep.ServiceConvergence_State_name, int32(of.GetState()), name)
		g.addEnum(c.updateState, updateStates, int32(of.GetUpdate().GetState()), name)
		changing = changing || status.Changing(svc, of)
	}
	return changing
}

func (c *Collector) measureSchedules(g *gauges, s *store.Snapshot) {
	for _, j := range schedule.List(s, time.Now()) {
		g.addFlag(c.jobFailed, j.Condition == skep.JobSchedule_FAILED, j.Name)
		g.addFlag(c.jobOverdue, j.Condition == skep.JobSchedule_OVERDUE, j.Name)
	}
}

func (c *Collector) measureBackups(g *gauges, s *store.Snapshot) {
	all := coverage.Status(s, time.Now())
	if all == nil { // so that an alert on the age also fires if backups were never turned on
		all = []*skep.DataBackup{{Name: coverage.StateName, Id: coverage.StateID(s)}}
	}
	for _, b := range all {
		if b.Exempt == "" {
			g.add(c.backupTime, uint64(max(b.SavedAt.GetSeconds(), 0)), b.Name, b.Hostname, b.Id)
			g.addFlag(c.backupFailed, b.Error != "" || b.Obstacle != "", b.Name, b.Hostname, b.Id)
		}
	}
}

func (c *Collector) measureAddresses(g *gauges, s *store.Snapshot) {
	pools, spaces := allocator.Usage(s)
	for _, p := range pools {
		g.add(c.subnets, p.Subnets, p.Prefix.String())
		g.add(c.usedSubnets, p.Used, p.Prefix.String())
	}
	for _, space := range spaces {
		g.add(c.addresses, space.Size, store.NameOf(space.Network))
		g.add(c.usedAddresses, space.Tasks+space.Services+space.Nodes, store.NameOf(space.Network))
	}
}

// Describe implements prometheus.Collector.
func (c *Collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range c.descs {
		out <- d
	}
}

// Collect implements prometheus.Collector. It does not read the store.
func (c *Collector) Collect(out chan<- prometheus.Metric) {
	if g := c.latest.Load(); g != nil {
		for _, m := range *g {
			out <- m
		}
	}
}

// gauges is the result of one refresh.
type gauges []prometheus.Metric

func (g *gauges) add(d *prometheus.Desc, value uint64, labels ...string) {
	m, err := prometheus.NewConstMetric(d, prometheus.GaugeValue, float64(value), labels...)
	if err != nil {
		m = prometheus.NewInvalidMetric(d, err)
	}
	*g = append(*g, m)
}

// addEnum adds one gauge for each value of an enum.
func (g *gauges) addEnum(d *prometheus.Desc, names map[int32]string, current int32, service string) {
	for number, name := range names {
		g.addFlag(d, number == current, service, strings.ToLower(name))
	}
}

// addFlag adds a gauge that is 1 or 0.
func (g *gauges) addFlag(d *prometheus.Desc, set bool, labels ...string) {
	var value uint64
	if set {
		value = 1
	}
	g.add(d, value, labels...)
}
