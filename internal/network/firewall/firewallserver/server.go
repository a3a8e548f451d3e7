package firewallserver

import (
	"context"
	"slices"
	"sync"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/network/firewall"
	"skep/internal/state"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

const (
	// patience is the longest that a request waits. It is also how often a machine checks its table.
	patience = 10 * time.Second
	// awaitInterval is how soon AwaitFirewalls notices that the last machine has its rules.
	awaitInterval = 50 * time.Millisecond
)

// Server implements skep.HostNetworksServer.
type Server struct {
	skep.UnimplementedHostNetworksServer
	Store *store.Store
	// Stop ends the waiting requests when the manager shuts down.
	Stop <-chan struct{}

	mu     sync.Mutex
	latest *decision
	// applied holds, by node ID, the digest of the rules that a swarmd has acted on.
	applied map[string]string
	// heard holds the IDs of the swarmds that have reported to this process.
	heard map[string]bool
}

// SyncHost implements skep.HostNetworksServer.
func (s *Server) SyncHost(ctx context.Context, r *skep.SyncHostRequest) (*skep.FirewallRules, error) {
	nodeID := rpc.Caller(ctx).NodeID
	if n, listed := s.Store.Read().Nodes.Get(nodeID); !listed || model.BuildsOverlays(n) {
		return nil, model.Errorf(model.Denied, "node %.80q is not a swarmd of this swarm, so it cannot report a machine", nodeID)
	}
	if r.GetHost() == nil {
		return s.awaitChange(ctx, nodeID, r.GetDigest())
	}
	if err := checkReport(r.GetHost()); err != nil {
		return nil, err
	}
	if err := s.storeReport(ctx, nodeID, r.GetHost(), s.decision().listInForce(nodeID, r)); err != nil {
		return nil, err
	}
	s.markHeard(nodeID)
	rules := s.decision().rulesFor(nodeID)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.applied, nodeID)
	if r.GetDigest() == rules.Digest {
		if s.applied == nil {
			s.applied = map[string]string{}
		}
		s.applied[nodeID] = rules.Digest
	}
	return rules, nil
}

func (s *Server) markHeard(nodeID string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.heard[nodeID] {
		return
	}
	if s.heard == nil {
		s.heard = map[string]bool{}
	}
	s.heard[nodeID], s.latest = true, nil
}

// decision shares one evaluation of a snapshot between the requests of all machines.
func (s *Server) decision() *decision {
	s.mu.Lock()
	defer s.mu.Unlock()
	if snapshot := s.Store.Read(); s.latest == nil || s.latest.snapshot != snapshot {
		s.latest = decide(snapshot, s.heard)
	}
	return s.latest
}

func (s *Server) awaitChange(ctx context.Context, nodeID, digest string) (*skep.FirewallRules, error) {
	_, changes := s.Store.SubscribeWhere(mayChangeRules, 1,
		store.KindKey(store.KindNode), store.KindKey(store.KindCluster), store.KindKey(store.KindResource))
	defer changes.Close()
	limit := time.After(patience)
	for {
		rules := s.decision().rulesFor(nodeID)
		if rules.Digest != digest {
			return rules, nil
		}
		select {
		case <-changes.Ready():
			if _, resync := changes.Take(); resync {
				changes.Resync()
			}
		case <-limit:
			return rules, nil
		case <-s.Stop:
			return nil, errStopping
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

var errStopping = model.Errorf(model.Unavailable, "the leader is stopping: try again")

func mayChangeRules(c store.Change) bool {
	r, isResource := c.New.(*api.Resource)
	return !isResource || r.GetKind() == state.HostNetworkKind || r.GetKind() == state.NetworkFindingsKind
}

// AwaitFirewalls implements skep.HostNetworksServer.
func (s *Server) AwaitFirewalls(ctx context.Context, r *skep.AwaitFirewallsRequest) (*skep.AwaitFirewallsResponse, error) {
	pending := s.pending
	if r.GetJoining() {
		pending = func() []string { return dropping(s.Store.Read(), rpc.Caller(ctx).NodeID) }
	}
	limit := time.After(patience)
	for {
		response := &skep.AwaitFirewallsResponse{Pending: pending()}
		if len(response.Pending) == 0 {
			return response, nil
		}
		select {
		case <-time.After(awaitInterval):
		case <-limit:
			return response, nil
		case <-s.Stop:
			return nil, errStopping
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// pending names the machines whose engines run with other rules than the current ones.
func (s *Server) pending() []string {
	d := s.decision()
	hosts := firewall.Hosts(d.snapshot)
	s.mu.Lock()
	defer s.mu.Unlock()
	var names []string
	for _, h := range hosts {
		id, running := h.Swarmd.GetId(), h.Engine.GetStatus().GetState() == api.NodeStatus_READY
		if running && s.applied[id] != d.rulesFor(id).Digest {
			names = append(names, state.NodeName(h.Engine))
		}
	}
	slices.Sort(names)
	return names
}

// dropping names the machines whose engines run behind a firewall that does not admit the machine of a swarmd.
func dropping(s *store.Snapshot, nodeID string) []string {
	addresses := storedReport(s, nodeID).GetAddresses()
	var names []string
	for _, h := range firewall.Hosts(s) {
		engineIsUp := model.BuildsOverlays(h.Engine) && h.Engine.GetStatus().GetState() == api.NodeStatus_READY
		if engineIsUp && len(h.Drops(addresses)) > 0 {
			names = append(names, state.NodeName(h.Engine))
		}
	}
	slices.Sort(names)
	return names
}
