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
	stateTasks    = 100_000
	stateServices = 10
	stateAgents   = 100
	stateWriters  = 8
	statePause    = 5 * time.Millisecond   // between two writes of a client
	stateGrowth   = 100 * time.Millisecond // between two writes that make the log grow
	stateIdle     = 4 * time.Second
	stateRounds   = 11 // enough to include several GC cycles
)

// state measures restarts, snapshots and manager joins with a large store.
func (s *suite) state(ctx context.Context) error {
	w, err := s.newManager(ctx, "none")
	if err != nil {
		return err
	}
	defer w.close()
	f, err := startFleet(ctx, w.control, stateAgents, w.addr)
	if err != nil {
		return err
	}
	defer f.close()
	m := &stateBench{manager: w}
	// Deploy sequentially: the agents share one process and would miss heartbeats
	// if each started a thousand tasks at once.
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

// stateBench is a manager with many tasks.
type stateBench struct {
	*manager
	services []string
	before   map[string]taskState
	// One observation per round for each scenario.
	idle, snapshots, joins observations
	joined                 latencies // time until each new manager responded
}

// check verifies that w lists the original tasks unchanged.
func (m *stateBench) check(ctx context.Context, w *manager) error {
	after, err := tasksOf(ctx, w.control, m.services...)
	if err != nil {
		return err
	}
	if err := sameTasks(m.before, after); err != nil {
		return fmt.Errorf("check failed: %w", err)
	}
	return nil
}

func (m *stateBench) report(r result) error {
	r.Bench, r.Check = "state", "the same tasks on the same nodes in the same states, every acknowledged write is stored"
	r.Params = fmt.Sprintf("tasks=%d, %s", len(m.before), r.Params)
	return m.suite.report(r)
}

func (m *stateBench) restart(ctx context.Context) error {
	var all latencies
	for range 3 {
		m.kill()
		began := time.Now()
		if err := m.start(ctx); err != nil {
			return err
		}
		all = append(all, time.Since(began))
	}
	if err := m.check(ctx, m.manager); err != nil {
		return err
	}
	took := all.percentile(0.5)
	return m.report(result{Params: "kill -9 and start", Value: milliseconds(took), Unit: "ms",
		Detail: fmt.Sprintf("median of 3, max %s, to the first answer", round(all.percentile(1)))})
}

// snapshot observes the manager while it writes a snapshot.
func (m *stateBench) snapshot(ctx context.Context) error {
	o, err := m.nextSnapshot(ctx)
	m.snapshots = append(m.snapshots, o)
	return err
}

// nextSnapshot observes the next snapshot until it is written.
func (m *stateBench) nextSnapshot(ctx context.Context) (o observation, err error) {
	for _, begun := range []bool{true, false} { // the first pass only grows the log until a snapshot starts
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

// steady observes the manager between snapshots.
func (m *stateBench) steady(ctx context.Context) error {
	o, err := m.undisturbed(ctx, func(ctx context.Context) error { return sleep(ctx, stateIdle) })
	m.idle = append(m.idle, o)
	return err
}

// undisturbed repeats an observation until no snapshot overlaps it.
func (m *stateBench) undisturbed(ctx context.Context, scenario func(context.Context) error) (observation, error) {
	for attempt := range 3 {
		if attempt > 0 { // start right after a snapshot
			if _, err := m.nextSnapshot(ctx); err != nil {
				return observation{}, err
			}
		}
		if o, err := m.observe(ctx, scenario); err != nil || !o.snapshot {
			return o, err
		}
	}
	return observation{}, errors.New("check failed: every observation overlapped a snapshot")
}

// join observes the manager while a second one joins, then demotes the second.
func (m *stateBench) join(ctx context.Context) error {
	r, err := m.control.ListClusters(ctx, &api.ListClustersRequest{})
	if err != nil {
		return err
	}
	var other *manager
	o, err := m.observe(ctx, func(ctx context.Context) (err error) {
		began := time.Now()
		other, err = m.suite.newManager(ctx, "none", "--join-addr", m.addr, "--join-token", r.Clusters[0].GetRootCa().GetJoinTokens().GetManager())
		m.joined = append(m.joined, time.Since(began))
		return err
	})
	if other != nil {
		defer other.close()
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

// demoteOthers demotes all other managers, so that stopping them keeps the quorum.
func (m *stateBench) demoteOthers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var refused error // last update error, usually a version conflict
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
			return fmt.Errorf("check failed: the new manager was not demoted within a minute: %w", errors.Join(err, refused))
		}
	}
}

// compare reports each scenario relative to the idle observations.
func (m *stateBench) compare() error {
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
		if err := m.report(result{Params: "peak memory, " + during.name, Value: float64(peak) / megabyte, Unit: "MiB",
			Detail: fmt.Sprintf("maximum of %d", len(during.observations))}.
			against(float64(steady) / megabyte)); err != nil {
			return err
		}
		if err := m.report(result{Params: "write p99, " + during.name, Value: milliseconds(slow), Unit: "ms",
			Detail: fmt.Sprintf("by round %s; idle %s", during.spread(), m.idle.spread())}.against(milliseconds(usual))); err != nil {
			return err
		}
	}
	return nil
}

type observations []observation

// p99 pools the writes of all rounds. A per-round p99 doubles when the round
// includes a GC cycle, so the median of the rounds would be unstable.
func (o observations) p99() time.Duration {
	var all latencies
	for _, one := range o {
		all = append(all, one.writes...)
	}
	return all.percentile(0.99)
}

// spread formats the write p99 of each round.
func (o observations) spread() string {
	var all latencies
	for _, one := range o {
		all = append(all, one.writes.percentile(0.99))
	}
	return all.spread()
}

// steady returns the median resident size.
func (o observations) steady() int64 {
	var all []int64
	for _, one := range o {
		all = append(all, one.steady)
	}
	slices.Sort(all)
	return all[len(all)/2]
}

// peak returns the maximum resident size.
func (o observations) peak() (maximum int64) {
	for _, one := range o {
		maximum = max(maximum, one.peak)
	}
	return maximum
}

// observation holds a manager's write latency and memory during one scenario.
type observation struct {
	writes       latencies
	steady, peak int64 // median and maximum resident bytes
	snapshot     bool  // a snapshot overlapped the observation
}

// observe runs scenario under a light write load while the raft log grows.
//
// The benchmark's own garbage collector is off meanwhile. Its heap holds every
// task, so a cycle would take CPU from the manager in random rounds.
func (m *stateBench) observe(ctx context.Context, scenario func(context.Context) error) (o observation, err error) {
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
	err = scenario(ctx)
	stop()
	return o, errors.Join(err, group.Wait())
}

// pacedWrites updates one config until run is done, then verifies the last update.
func (m *stateBench) pacedWrites(ctx, run context.Context, client int) (latencies, error) {
	p, err := dialSocket(m.socket, 1)
	if err != nil {
		return nil, err
	}
	defer p.close()
	control := api.NewControlClient(p[0])
	c, err := createConfig(ctx, control, fmt.Sprintf("bench-%d-%d", client, time.Now().UnixNano()), smallPayload)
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

// growLog grows the raft log, but not the store, until run is done.
func (m *stateBench) growLog(ctx, run context.Context) error {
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

// watch samples the manager's memory and snapshot activity until ctx is done.
func (m *stateBench) watch(ctx context.Context, o *observation) error {
	var rss []int64
	for first := true; first || ctx.Err() == nil; first = false {
		u, err := usageOf(m.pid)
		if err != nil {
			return err
		}
		rss = append(rss, u.rss)
		o.snapshot = o.snapshot || m.writing()
		_ = sleep(ctx, 20*time.Millisecond) // the loop condition checks ctx
	}
	slices.Sort(rss)
	o.steady, o.peak = rss[len(rss)/2], rss[len(rss)-1]
	return nil
}

// writing reports whether a snapshot is being written.
func (m *stateBench) writing() bool {
	names, _ := filepath.Glob(filepath.Join(m.dir, "state", "raft", "snapshots", "*.tmp")) // the pattern is valid
	return len(names) > 0
}
