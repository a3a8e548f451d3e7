package manager

import (
	"context"
	"net"
	"sync"

	"skep/api"
	"skep/manager/gossip"
	"skep/model"
	"skep/store"
)

// newSeed returns the gossip seed through which Docker Engines discover each other. Engines
// expect it on the manager's advertised host.
func (m *Manager) newSeed() *gossip.Seed {
	host, _, err := net.SplitHostPort(m.cfg.Addr)
	if err != nil {
		return nil // the caller has already validated Addr
	}
	cfg := gossip.Config{Name: m.cfg.Identity.NodeID(), Host: host, Peers: m.gossipPeers, Log: m.cfg.Log}
	if m.cfg.GossipYields {
		cfg.Engines = m.engineAddrs
	}
	return gossip.New(cfg)
}

// runGossip runs the seed and keeps its keys current until ctx is done.
func (m *Manager) runGossip(ctx context.Context) {
	if m.seed == nil {
		return
	}
	var follower sync.WaitGroup
	follower.Go(func() {
		m.followCluster(ctx, func(c *api.Cluster) { m.seed.SetKeys(c.GetNetworkBootstrapKeys()) })
	})
	follower.Go(func() { m.followEngines(ctx) })
	m.seed.Run(ctx)
	follower.Wait()
}

// gossipPeers returns the hosts of the managers and of all ready engines.
func (m *Manager) gossipPeers() []string {
	var hosts []string
	for _, member := range m.raft.Load().Status().Members {
		if host, _, err := net.SplitHostPort(member.GetAddr()); err == nil {
			hosts = append(hosts, host)
		}
	}
	for n := range m.store.Read().Nodes.All() {
		if n.GetStatus().GetState() == api.NodeStatus_READY && model.BuildsOverlays(n) {
			hosts = append(hosts, n.GetStatus().GetAddr())
		}
	}
	return hosts
}

// engineAddr returns the last known address of o if it is a Docker Engine, or "".
func engineAddr(o store.Object) string {
	if n, ok := o.(*api.Node); ok && model.BuildsOverlays(n) {
		return n.GetStatus().GetAddr()
	}
	return ""
}

func (m *Manager) engineAddrs() []string {
	var addrs []string
	for n := range m.store.Read().Nodes.All() {
		if addr := engineAddr(n); addr != "" {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// followEngines notifies the seed when an engine is added, moves or is removed.
func (m *Manager) followEngines(ctx context.Context) {
	moved := func(c store.Change) bool { return engineAddr(c.Old) != engineAddr(c.New) }
	_, sub := m.store.SubscribeWhere(moved, 1, store.KindKey(store.KindNode))
	defer sub.Close()
	for {
		m.seed.ContactPeers()
		select {
		case <-sub.Ready():
		case <-ctx.Done():
			return
		}
		if _, resync := sub.Take(); resync {
			sub.Resync()
		}
	}
}
