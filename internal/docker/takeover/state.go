package takeover

import (
	"context"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

type phase = skep.TakeoverStatusResponse_Phase

const (
	none      = skep.TakeoverStatusResponse_NONE
	trial     = skep.TakeoverStatusResponse_TRIAL
	finishing = skep.TakeoverStatusResponse_FINISHING
	finished  = skep.TakeoverStatusResponse_FINISHED
	reverting = skep.TakeoverStatusResponse_REVERTING
)

// reconnectGrace is how long nodes are not marked down after a step. An engine whose
// manager stops can take much longer than three heartbeats to reconnect.
const reconnectGrace = 2 * time.Minute

func recordOf(s *store.Snapshot) state.Takeover {
	resource, _ := s.Resources.Get(state.TakeoverKind)
	return state.TakeoverOf(resource)
}

func writeRecord(tx *store.Tx, r state.Takeover) error {
	resource := r.Resource()
	old, exists := tx.Resources.Get(state.TakeoverKind)
	if !exists {
		return tx.Create(resource)
	}
	resource.Meta = old.GetMeta()
	return tx.Update(resource)
}

// demotingHosts returns the hosts of the Docker managers that are being demoted, by node ID.
func demotingHosts(s *store.Snapshot) map[string]host {
	hosts := map[string]host{}
	for id, h := range recordOf(s).Demoting {
		hosts[id] = host{swarmd: h.Swarmd, redirect: pair.Redirect{From: h.From, To: h.To, SocketID: h.SocketID}}
	}
	return hosts
}

// recorded returns the stored form of hosts.
func recorded(hosts map[string]host) map[string]state.TakeoverHost {
	stored := map[string]state.TakeoverHost{}
	for id, h := range hosts {
		r := h.redirect
		stored[id] = state.TakeoverHost{Swarmd: h.swarmd, From: r.From, To: r.To, SocketID: r.SocketID}
	}
	return stored
}

// enter records a phase and additional stale tasks, and starts the grace period.
func enter(tx *store.Tx, p phase, stale ...*api.Task) error {
	r := recordOf(tx.Snapshot)
	r.Phase, r.Demoting, r.GraceUntil = p, nil, tx.Now().Add(reconnectGrace)
	for _, t := range stale {
		r.Stale = append(r.Stale, t.GetId())
	}
	return writeRecord(tx, r)
}

// phaseOf reconciles the recorded phase with the nodes' roles, which an operator can also
// change by hand.
func phaseOf(s *store.Snapshot) phase {
	switch r, mixed := recordOf(s), Mixed(s); {
	case mixed && (r.Phase == finishing || r.Phase == reverting):
		return r.Phase
	case mixed:
		return trial
	case r.Phase == none:
		return none
	case len(r.Stale) > 0:
		return finishing
	}
	return finished
}

// InGracePeriod reports whether nodes may be disconnected because of a recent step.
func InGracePeriod(s *store.Snapshot, now time.Time) bool { return now.Before(recordOf(s).GraceUntil) }

// IsDockerManager reports whether o is a Docker Engine with the manager role.
func IsDockerManager(o store.Object) bool {
	n, _ := o.(*api.Node)
	return n.GetRole() == api.NodeRole_MANAGER && model.BuildsOverlays(n) && !model.RunsSwarmd(n)
}

// Mixed reports whether the swarm has Docker managers.
func Mixed(s *store.Snapshot) bool { return len(dockerManagers(s)) > 0 }

func dockerManagers(s *store.Snapshot) []*api.Node {
	return nodesWhere(s, func(n *api.Node) bool { return IsDockerManager(n) })
}

// nodesWhere returns the matching nodes, sorted by name.
func nodesWhere(s *store.Snapshot, match func(*api.Node) bool) []*api.Node {
	var nodes []*api.Node
	for n := range s.Nodes.All() {
		if match(n) {
			nodes = append(nodes, n)
		}
	}
	slices.SortFunc(nodes, func(a, b *api.Node) int { return strings.Compare(nameOf(a), nameOf(b)) })
	return nodes
}

func nameOf(n *api.Node) string { return state.NodeName(n) }

func namesOf(nodes []*api.Node) string {
	var names []string
	for _, n := range nodes {
		names = append(names, nameOf(n))
	}
	return strings.Join(names, ", ")
}

func isReady(n *api.Node) bool { return n.GetStatus().GetState() == api.NodeStatus_READY }
func isDown(n *api.Node) bool  { return n.GetStatus().GetState() == api.NodeStatus_DOWN }

// PrepareLeader must precede a Skep leader's other writes to a mixed group. It registers
// the kinds of Skep's own resources: Docker's managers silently drop any log entry that
// writes a resource of an unregistered kind.
func PrepareLeader(ctx context.Context, s *store.Store) error {
	if !Mixed(s.Read()) {
		return nil
	}
	return s.Update(ctx, func(tx *store.Tx) error {
		if _, done := tx.Extensions.Get(state.TakeoverKind); done {
			return nil
		}
		for _, kind := range []string{state.TakeoverKind, state.NetworkKeysKind} {
			if err := collection.Register(tx, kind); err != nil {
				return err
			}
		}
		return writeRecord(tx, state.Takeover{Phase: trial})
	})
}
