package manager

import (
	"context"
	"net"
	"sync"

	"skep/api"
	"skep/gossip"
	"skep/model"
)

// newSeed returns the gossip seed through which Docker Engines discover each other. Engines
// expect it on the manager's advertised host.
func (m *Manager) newSeed() *gossip.Seed {
	host, _, err := net.SplitHostPort(m.cfg.Addr)
	if err != nil {
		return nil // the caller has already validated Addr
	}
	return gossip.New(gossip.Config{Name: m.cfg.Identity.NodeID(), Host: host, Peers: m.gossipPeers, Log: m.cfg.Log})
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
