package main

import (
	"context"
	"errors"
	"runtime"
	"time"

	"skep/api"
)

// cluster is a group of three manager processes.
type cluster [3]*manager

func (s *suite) newCluster(ctx context.Context) (t cluster, err error) {
	defer func() {
		if err != nil {
			t.close()
		}
	}()
	if t[0], err = s.newManager(ctx, "none"); err != nil {
		return t, err
	}
	r, err := t[0].control.ListClusters(ctx, &api.ListClustersRequest{})
	if err != nil {
		return t, err
	}
	if len(r.Clusters) == 0 {
		return t, errors.New("the manager lists no cluster")
	}
	for i := 1; i < len(t); i++ {
		if t[i], err = s.newManager(ctx, "none", "--join-addr", t[0].addr, "--join-token", r.Clusters[0].GetRootCa().GetJoinTokens().GetManager()); err != nil {
			return t, err
		}
	}
	_, err = t.awaitHealthy(ctx)
	return t, err
}

func (t cluster) close() {
	for _, m := range t {
		if m != nil {
			m.close()
		}
	}
}

// ready waits for a healthy cluster and returns its leader. It collects the
// simulated agents' garbage now, so that the failover does not compete with that.
func (t cluster) ready(ctx context.Context) (*manager, error) {
	leader, err := t.awaitHealthy(ctx)
	runtime.GC()
	return leader, err
}

// awaitHealthy returns the leader once all managers agree on it and are reachable.
func (t cluster) awaitHealthy(ctx context.Context) (*manager, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		var leader *manager
		agreed, healthy := "", true
		for _, m := range t {
			addr, reachable, err := m.leader(ctx)
			healthy = healthy && err == nil && reachable == len(t) && addr != "" && (agreed == "" || agreed == addr)
			agreed = addr
			if m.addr == addr {
				leader = m
			}
		}
		if healthy && leader != nil {
			return leader, nil
		}
		if err := sleep(ctx, 50*time.Millisecond); err != nil {
			return nil, errors.New("timed out waiting for three reachable managers")
		}
	}
}

// awaitNext waits until a manager other than old is the leader.
func (t cluster) awaitNext(ctx context.Context, old *manager) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		for _, m := range t {
			if m == old {
				continue
			}
			if addr, _, err := m.leader(ctx); err == nil && addr != "" && addr != old.addr {
				return time.Now(), nil
			}
		}
		if err := sleep(ctx, time.Millisecond); err != nil {
			return time.Time{}, errors.New("timed out waiting for a new leader")
		}
	}
}

// leader returns the leader's address and the reachable manager count, as w reports them.
func (w *manager) leader(ctx context.Context) (addr string, reachable int, err error) {
	r, err := w.control.ListNodes(ctx, &api.ListNodesRequest{Filters: &api.ListNodesRequest_Filters{Roles: []api.NodeRole{api.NodeRole_MANAGER}}})
	if err != nil {
		return "", 0, err
	}
	for _, n := range r.Nodes {
		if n.GetManagerStatus().GetReachability() == api.RaftMemberStatus_REACHABLE {
			reachable++
		}
		if n.GetManagerStatus().GetLeader() {
			addr = n.GetManagerStatus().GetAddr()
		}
	}
	return addr, reachable, nil
}
