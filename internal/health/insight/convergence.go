package insight

import (
	"context"
	"slices"

	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/health/status"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// Convergence reports the status of the requested services from one snapshot.
func (s *Server) Convergence(ctx context.Context, r *skep.ConvergenceRequest) (*skep.ConvergenceResponse, error) {
	snapshot := s.cfg.Store.Read()
	services := map[string]*skep.ServiceConvergence{}
	for _, id := range r.GetServiceIds() {
		switch svc, ok := snapshot.Services.Get(id); {
		case !ok || services[id] != nil:
		case r.GetWithRuns():
			services[id] = status.Listed(s.cfg.Now(), snapshot, svc)
		default:
			services[id] = status.Convergence(s.cfg.Now(), snapshot, svc)
		}
	}
	open := loopbackNodes(snapshot, rights.From(ctx), r.GetLoopbackPorts())
	return &skep.ConvergenceResponse{Services: services, LoopbackNodes: open}, nil
}

// loopbackNodes names the reachable nodes on which a service has its ports open.
func loopbackNodes(s *store.Snapshot, caller *rights.Caller, portsByService map[string]string) (names []string) {
	for service, text := range portsByService {
		if caller.Restricted() && !caller.MayName(service) {
			continue
		}
		ports, _ := state.ParseLoopbackPorts(text) // invalid ports are open nowhere
		for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
			if !slices.ContainsFunc(m.Nodes(), model.NodeLost) && m.OpenPorts().Has(service, ports) {
				names = append(names, state.NodeName(m.Engine))
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
