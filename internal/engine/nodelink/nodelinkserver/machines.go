package nodelinkserver

import (
	"context"
	"slices"
	"sync"
	"time"

	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

const (
	maxMachines = 100
	// machineTimeout is short, because a silent machine delays the figures of the others.
	machineTimeout = 4 * time.Second
)

// machineStats measures whole machines. It leaves out the nodes that do not exist.
func (s *Server) machineStats(ctx context.Context, nodeIDs []string) (*skep.StatsResponse, error) {
	if caller := rights.From(ctx); caller.Restricted() {
		return nil, caller.Deny("measuring machines needs the admin role")
	}
	if len(nodeIDs) > maxMachines {
		return nil, model.Errorf(model.Invalid, "the request names %d nodes: name at most %d", len(nodeIDs), maxMachines)
	}
	ctx, cancel := context.WithTimeout(ctx, machineTimeout)
	defer cancel()
	snapshot, ids := s.Store.Read(), slices.Compact(slices.Sorted(slices.Values(nodeIDs)))
	measured, silent := make([]*skep.MachineStats, len(ids)), make([]*skep.SilentNode, len(ids))
	var nodes sync.WaitGroup
	for i, id := range ids {
		n, exists := snapshot.Nodes.Get(id)
		if !exists {
			continue
		}
		nodes.Go(func() {
			var err error
			m := pair.MachineOf(snapshot.Nodes.Get, n)
			if measured[i], err = s.measureMachine(ctx, m); err != nil {
				silent[i] = &skep.SilentNode{NodeId: m.Engine.GetId(), Hostname: state.NodeName(m.Engine), Reason: err.Error()}
			}
		})
	}
	nodes.Wait()
	return &skep.StatsResponse{Machines: withoutNil(measured), SilentNodes: withoutNil(silent)}, nil
}

func (s *Server) measureMachine(ctx context.Context, m pair.Machine) (*skep.MachineStats, error) {
	request := &skep.ManagerMessage{Message: &skep.ManagerMessage_Measure{Measure: &skep.NodeMeasure{Machine: true}}}
	reply, err := s.Links.Ask(ctx, m, request)
	answers := reply.GetMeasured().GetMachines()
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, model.Errorf(model.Unavailable, "its swarmd sent no reply within %v", machineTimeout)
	case err != nil:
		return nil, err
	case len(answers) != 1:
		return nil, model.Errorf(model.Unimplemented, "its swarmd does not measure the machine: upgrade it")
	}
	answers[0].NodeId = m.Engine.GetId()
	return answers[0], nil
}

func withoutNil[T any](all []*T) []*T {
	return slices.DeleteFunc(all, func(p *T) bool { return p == nil })
}
