package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"skep/api"
)

const (
	stateTasks     = 100_000
	stateServices  = 10
	stateAgents    = 100
	stateWriters   = 8
	statePause     = 5 * time.Millisecond   // between two writes of a client
	stateGrowth    = 100 * time.Millisecond // between two writes that make the log grow
	stateIdle      = 4 * time.Second
	stateRounds    = 11 // the manager collects garbage in some of them only
	restartBar     = 2 * time.Second
	snapshotMemory = 1.3
	snapshotTimes  = 2
)

// state measures what many tasks cost a manager that takes snapshots under load, is
// killed and started again, or brings a new manager up to date.
func (s *suite) state(ctx context.Context) error {
	w, err := s.newSwarm(ctx, "none")
	if err != nil {
		return err
	}
	defer w.end()
	f, err := startFleet(ctx, w.control, stateAgents, w.addr)
	if err != nil {
		return err
	}
	defer f.end()
	m := &stateful{swarm: w}
	// One after the other: agents that all start a thousand tasks at once, in one process,
	// come to no heartbeat.
	for range stateServices {
		d, err := measureDeploy(ctx, w.control, f, stateTasks/stateServices)
		if err != nil {
			return err
		}
		m.services = append(m.services, d.service.Id)
	}
	if m.before, err = tasksOf(ctx, w.control, m.services...); err != nil {
		return err
	}
	if err := m.restart(ctx); err != nil {
		return err
	}
	if err := sleep(ctx, settle); err != nil {
		return err
	}
	for range stateRounds {
		for _, part := range []func(context.Context) error{m.snapshot, m.steady, m.join} {
			if err := part(ctx); err != nil {
				return err
			}
		}
	}
	return m.compare()
}

// stateful is a manager with many tasks.
type stateful struct {
	*swarm
	services []string
	before   map[string]placed
	// What its writes and its memory were like, one of each round: while nothing else happened, until
	// a snapshot was written, and while another manager joined.
	idle, snapshots, joins observations
	joined                 latencies // how long each took until it answered
}

// check looks whether the tasks are what they were, as a manager sees them.
func (m *stateful) check(ctx context.Context, w *swarm) error {
	after, err := tasksOf(ctx, w.control, m.services...)
	if err != nil {
		return err
	}
	if err := sameTasks(m.before, after); err != nil {
		return fmt.Errorf("check failed: %w", err)
	}
	return nil
}

func (m *stateful) report(r result) error {
	r.Bench, r.Check = "state", "the same tasks on the same nodes in the same states, every acknowledged write is there"
	r.Params = fmt.Sprintf("tasks=%d, %s", len(m.before), r.Params)
	return m.suite.report(r)
}

func (m *stateful) restart(ctx context.Context) error {
	var all latencies
	for range 3 {
		m.kill()
		began := time.Now()
		if err := m.start(ctx); err != nil {
			return err
		}
		all = append(all, time.Since(began))
	}
	if err := m.check(ctx, m.swarm); err != nil {
		return err
	}
	took := all.percentile(0.5)
	return m.report(result{Params: "kill -9 and start", Value: milliseconds(took), Unit: "ms",
		Detail: fmt.Sprintf("median of 3, max %s, to the first answer", round(all.percentile(1)))}.promise("≤ 2 s", took <= restartBar))
}

// snapshot watches while a snapshot is written.
func (m *stateful) snapshot(ctx context.Context) error {
	o, err := m.nextSnapshot(ctx)
	m.snapshots = append(m.snapshots, o)
	return err
}

// nextSnapshot observes the next snapshot until it is written.
func (m *stateful) nextSnapshot(ctx context.Context) (o observed, err error) {
	for _, begun := range []bool{true, false} { // until it has begun it only makes the log grow
		o, err = m.observe(ctx, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			for m.writing() != begun {
				if sleep(ctx, 5*time.Millisecond) != nil {
					return errors.New("check failed: no snapshot was written in a minute")
				}
			}
			return nil
		})
		if err != nil {
			return o, err
		}
	}
	return o, nil
}

// steady watches while nothing else happens.
func (m *stateful) steady(ctx context.Context) error {
	o, err := m.undisturbed(ctx, func(ctx context.Context) error { return sleep(ctx, stateIdle) })
	m.idle = append(m.idle, o)
	return err
}

// undisturbed observes while no snapshot is written, which is so for some seconds after one.
func (m *stateful) undisturbed(ctx context.Context, happens func(context.Context) error) (observed, error) {
	for attempt := range 3 {
		if attempt > 0 { // right after the next snapshot the time until one more is the longest
			if _, err := m.nextSnapshot(ctx); err != nil {
				return observed{}, err
			}
		}
		if o, err := m.observe(ctx, happens); err != nil || !o.snapshot {
			return o, err
		}
	}
	return observed{}, errors.New("check failed: snapshots are taken all the time")
}

// join watches while another manager joins, until that one answers, and has it leave again.
func (m *stateful) join(ctx context.Context) error {
	r, err := m.control.ListClusters(ctx, &api.ListClustersRequest{})
	if err != nil {
		return err
	}
	var other *swarm
	o, err := m.observe(ctx, func(ctx context.Context) (err error) {
		began := time.Now()
		other, err = m.suite.newSwarm(ctx, "none", "--join-addr", m.addr, "--join-token", r.Clusters[0].GetRootCa().GetJoinTokens().GetManager())
		m.joined = append(m.joined, time.Since(began))
		return err
	})
	if other != nil {
		defer other.end()
	}
	if err != nil {
		return err
	}
	m.joins = append(m.joins, o)
	if err := m.check(ctx, other); err != nil {
		return err
	}
	return m.demoteOthers(ctx)
}

// demoteOthers makes workers of all other managers, so that they can end and quorum stays.
func (m *stateful) demoteOthers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var refused error // it may have been changed meanwhile
	for {
		r, err := m.control.ListNodes(ctx, &api.ListNodesRequest{Filters: &api.ListNodesRequest_Filters{Roles: []api.NodeRole{api.NodeRole_MANAGER}}})
		if err != nil {
			return err
		}
		if len(r.Nodes) == 1 {
			return nil
		}
		for _, n := range r.Nodes {
			if n.GetManagerStatus().GetAddr() == m.addr || n.Spec.DesiredRole == api.NodeRole_WORKER {
				continue
			}
			n.Spec.DesiredRole = api.NodeRole_WORKER
			_, refused = m.control.UpdateNode(ctx, &api.UpdateNodeRequest{NodeId: n.Id, NodeVersion: n.Meta.GetVersion(), Spec: n.Spec})
		}
		if err := sleep(ctx, 20*time.Millisecond); err != nil {
			return fmt.Errorf("check failed: the manager that joined is one for a minute longer: %w", errors.Join(err, refused))
		}
	}
}

// compare reports what was observed beside what it is like when nothing happens.
func (m *stateful) compare() error {
	if err := m.report(result{Params: "a new manager answers after", Value: milliseconds(m.joined.percentile(0.5)), Unit: "ms",
		Detail: fmt.Sprintf("median of %d, max %s", len(m.joined), round(m.joined.percentile(1)))}); err != nil {
		return err
	}
	steady, usual := m.idle.steady(), m.idle.p99()
	for _, during := range []struct {
		name string
		observations
	}{
		{"a snapshot", m.snapshots},
		{"a new manager", m.joins},
	} {
		peak, slow := during.peak(), during.p99()
		memory := float64(peak) / float64(steady)
		if err := m.report(result{Params: "peak memory, " + during.name, Value: float64(peak) / megabyte, Unit: "MiB",
			Detail: fmt.Sprintf("the most of %d", len(during.observations))}.
			against(float64(steady)/megabyte).promise("≤ 1.3 × steady", memory <= snapshotMemory)); err != nil {
			return err
		}
		if err := m.report(result{Params: "write p99, " + during.name, Value: milliseconds(slow), Unit: "ms",
			Detail: fmt.Sprintf("by round %s; idle %s", during.spread(), m.idle.spread())}.against(milliseconds(usual)).
			promise("≤ 2 × idle", slow <= snapshotTimes*usual)); err != nil {
			return err
		}
	}
	return nil
}

// observations are what a manager was like in several rounds.
type observations []observed

// p99 returns the p99 of all their writes together. That of a round is twice as long where the manager collected
// garbage meanwhile, so the middle of the rounds would be the one or the other by chance.
func (o observations) p99() time.Duration {
	var all latencies
	for _, one := range o {
		all = append(all, one.writes...)
	}
	return all.percentile(0.99)
}

// spread tells the p99 of the writes of each.
func (o observations) spread() string {
	var all latencies
	for _, one := range o {
		all = append(all, one.writes.percentile(0.99))
	}
	return all.spread()
}

// steady returns the middle of their memory.
func (o observations) steady() int64 {
	var all []int64
	for _, one := range o {
		all = append(all, one.steady)
	}
	slices.Sort(all)
	return all[len(all)/2]
}

// peak returns the most memory of all.
func (o observations) peak() (most int64) {
	for _, one := range o {
		most = max(most, one.peak)
	}
	return most
}

// observed is what a manager was like for a while.
type observed struct {
	writes       latencies
	steady, peak int64 // bytes of memory: the middle, and the most
	snapshot     bool  // one was written meanwhile
}

// observe has clients write with pauses, and the log grow, while something happens.
//
// This process collects no garbage meanwhile: it knows of all tasks, and would take both processors for some
// tenths of a second, now in one round and now in another.
func (m *stateful) observe(ctx context.Context, happens func(context.Context) error) (o observed, err error) {
	runtime.GC()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	run, stop := context.WithCancel(ctx)
	defer stop()
	var group errgroup.Group
	var mu sync.Mutex
	for i := range stateWriters {
		group.Go(func() error {
			mine, err := m.pacedWrites(ctx, run, i)
			mu.Lock()
			defer mu.Unlock()
			o.writes = append(o.writes, mine...)
			return err
		})
	}
	group.Go(func() error { return m.growLog(ctx, run) })
	group.Go(func() error { return m.watch(run, &o) })
	err = happens(ctx)
	stop()
	return o, errors.Join(err, group.Wait())
}

// pacedWrites updates one config until run ends, and looks whether it is as it was
// acknowledged last.
func (m *stateful) pacedWrites(ctx, run context.Context, client int) (latencies, error) {
	p, err := dialSocket(m.socket, 1)
	if err != nil {
		return nil, err
	}
	defer p.close()
	control := api.NewControlClient(p[0])
	c, err := createConfig(ctx, control, fmt.Sprintf("bench-%d-%d", client, time.Now().UnixNano()), fewBytes)
	if err != nil {
		return nil, err
	}
	var all latencies
	for n := 0; sleep(run, statePause) == nil; n++ {
		c.Spec.Annotations.Labels = map[string]string{"n": strconv.Itoa(n)}
		began := time.Now()
		r, err := control.UpdateConfig(ctx, &api.UpdateConfigRequest{ConfigId: c.Id, ConfigVersion: c.Meta.GetVersion(), Spec: c.Spec})
		if err != nil {
			return nil, fmt.Errorf("update a config: %w", err)
		}
		all, c = append(all, time.Since(began)), r.Config
	}
	r, err := control.GetConfig(ctx, &api.GetConfigRequest{ConfigId: c.Id})
	if err == nil && !maps.Equal(r.Config.GetSpec().GetAnnotations().GetLabels(), c.GetSpec().GetAnnotations().GetLabels()) {
		err = errors.New("check failed: the last acknowledged update of a config is lost")
	}
	return all, err
}

// growLog writes what makes the log grow, and the state not, until run ends.
func (m *stateful) growLog(ctx, run context.Context) error {
	data := strings.Repeat(" ", 250_000)
	for n := 0; sleep(run, stateGrowth) == nil; n++ {
		c, err := createConfig(ctx, m.control, fmt.Sprintf("bench-log-%d", time.Now().UnixNano()), data)
		if err != nil {
			return err
		}
		if _, err := m.control.RemoveConfig(ctx, &api.RemoveConfigRequest{ConfigId: c.Id}); err != nil {
			return fmt.Errorf("remove a config: %w", err)
		}
	}
	return nil
}

// watch looks at the manager's memory and snapshots until ctx ends.
func (m *stateful) watch(ctx context.Context, o *observed) error {
	var rss []int64
	for first := true; first || ctx.Err() == nil; first = false {
		u, err := usageOf(m.pid)
		if err != nil {
			return err
		}
		rss = append(rss, u.rss)
		o.snapshot = o.snapshot || m.writing()
		_ = sleep(ctx, 20*time.Millisecond) // it is looked at above
	}
	slices.Sort(rss)
	o.steady, o.peak = rss[len(rss)/2], rss[len(rss)-1]
	return nil
}

// writing reports whether a snapshot is being written.
func (m *stateful) writing() bool {
	names, _ := filepath.Glob(filepath.Join(m.dir, "state", "raft", "snapshots", "*.tmp")) // its error is about the pattern
	return len(names) > 0
}
