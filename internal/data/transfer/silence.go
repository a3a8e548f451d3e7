package transfer

import (
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// An operation waits this long for a node that is down, counted from its last progress if that is later.
const (
	// Patience applies while the operation keeps no task from running.
	Patience = time.Minute
	// StoppedPatience applies while it does, so that waiting prolongs an outage.
	StoppedPatience = 20 * time.Second
)

// silentNodes returns the engines and swarmds of some endpoints that are down.
func silentNodes(s *store.Snapshot, endpoints ...*skep.MoveEndpoint) (down []*api.Node) {
	for _, e := range endpoints {
		if n, exists := s.Nodes.Get(e.GetNodeId()); exists {
			down = append(down, pair.MachineOf(s.Nodes.Get, n).Nodes()...)
		}
	}
	return slices.DeleteFunc(down, func(n *api.Node) bool { return !model.NodeLost(n) })
}

// AwaitsNode reports whether a node that r needs is down, but may only have stalled. The caller then leaves r as it is.
// Work in progress goes on, because a copy needs no heartbeats.
func (p *Step[R]) AwaitsNode(r R, patience time.Duration) bool {
	down := silentNodes(p.Snapshot, p.driver.Needs(r)...)
	if len(down) == 0 {
		return false
	}
	if advancedAt := p.driver.Tracker.Get(r.GetId(), p.driver.Phase(r)).AdvancedAt; !p.Expired(advancedAt, patience) {
		return true
	}
	// A node's record was last written when it was marked down, or later.
	return !slices.ContainsFunc(down, func(n *api.Node) bool { return p.Expired(n.GetMeta().GetUpdatedAt().AsTime(), patience) })
}

// Unreachable returns why the first of some endpoints can take no part in an operation, or nil if all can.
func Unreachable(s *store.Snapshot, endpoints ...*skep.MoveEndpoint) error {
	for _, e := range endpoints {
		if _, err := MachineOf(s, e); err != nil {
			return err
		}
	}
	return nil
}
