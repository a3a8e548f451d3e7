package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"skep/api"
	"skep/ca"
	"skep/client"
)

// replicated measures writes to three managers, on the leader and through a follower.
func (s *suite) replicated(ctx context.Context) error {
	return s.inRounds(ctx, suiteRounds, s.replicatedRound, "every acknowledged config is on all three managers, also after kill -9 of the leader")
}

func (s *suite) replicatedRound(ctx context.Context) ([]result, error) {
	t, err := s.newCluster(ctx)
	if err != nil {
		return nil, err
	}
	defer t.close()
	c, err := newWriteBench(ctx, len(t))
	if err != nil {
		return nil, err
	}
	defer c.close()
	leader, err := t.awaitHealthy(ctx)
	if err != nil {
		return nil, err
	}
	follower := t[0]
	if follower == leader {
		follower = t[1]
	}
	var all []*writes
	var results, through, beside []result
	for _, n := range clientCounts {
		found, err := c.measure(ctx, n, s.each, leader.socket, follower.socket)
		if err != nil {
			return nil, err
		}
		all = append(all, found.writes...)
		first, second := found.writes[0], found.writes[1]
		r := first.result(n).against(found.empty.rate())
		r.Params = "leader, " + r.Params
		results = append(results, r)
		r = second.result(n).against(found.empty.rate())
		r.Params = "follower, " + r.Params
		through = append(through, r)
		beside = append(beside, etcdRatio("leader, ", n, first, found.etcd)...)
	}
	h, err := measureHop(ctx, leader, follower, s.each)
	if err != nil {
		return nil, err
	}
	all = append(all, h.writes)
	results = append(slices.Concat(results, through, beside), h.result())
	for i := range results {
		results[i].Bench = "writes3"
	}
	leader.kill()
	if err := leader.start(ctx); err != nil {
		return nil, err
	}
	for _, m := range t {
		for _, w := range all {
			if err := w.check(ctx, m.pool[0]); err != nil {
				return nil, fmt.Errorf("after kill -9 of the leader: %w", err)
			}
		}
	}
	return results, nil
}

// hop measures the latency that forwarding adds. One client alternates between
// the leader, a follower and the baseline server.
type hop struct {
	writes                     *writes
	leader, follower, baseline latencies
}

func (h hop) result() result {
	adds := h.follower.percentile(0.5) - h.leader.percentile(0.5)
	limit := h.baseline.percentile(0.5)
	return result{Params: "a follower adds, clients=1, p50", Value: milliseconds(adds), Unit: "ms"}.against(milliseconds(limit))
}

func measureHop(ctx context.Context, leader, follower *manager, d time.Duration) (h hop, err error) {
	dir, err := os.MkdirTemp("", "swarmbench")
	if err != nil {
		return h, err
	}
	defer removeTemporary(dir)
	bare, err := startBare(ctx, dir)
	if err != nil {
		return h, err
	}
	defer bare.stop()
	cert, err := bare.authority.issue(api.NodeRole_MANAGER)
	if err != nil {
		return h, err
	}
	baseline, err := client.Dial(bare.addr, ca.NewIdentity(bare.authority.root, cert, nil).ClientCredentials(ca.ManagerOU))
	if err != nil {
		return h, err
	}
	defer pool{baseline}.close()
	h.writes = &writes{prefix: fmt.Sprintf("bench-%d-", time.Now().UnixNano()), count: countConfigs}
	write := func(m *manager, all *latencies) error {
		began := time.Now()
		name := fmt.Sprintf("%s%d", h.writes.prefix, h.writes.completed)
		if _, err := createConfig(ctx, m.control, name, smallPayload); err != nil {
			return err
		}
		*all = append(*all, time.Since(began))
		h.writes.completed++
		return nil
	}
	for start := time.Now(); time.Since(start) < d; {
		if err := write(leader, &h.leader); err != nil {
			return h, err
		}
		if err := write(follower, &h.follower); err != nil {
			return h, err
		}
		began := time.Now()
		if _, err := api.NewDispatcherClient(baseline).Heartbeat(ctx, &api.HeartbeatRequest{}); err != nil {
			return h, err
		}
		h.baseline = append(h.baseline, time.Since(began))
	}
	return h, nil
}
