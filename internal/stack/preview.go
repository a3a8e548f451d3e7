package stack

import (
	"context"

	"skep/api"
	"skep/api/skep"
)

// PreviewUpdate reports what updating one service would do to its local data and its only replica.
func (s *Server) PreviewUpdate(ctx context.Context, r *skep.PreviewUpdateRequest) (*skep.PreviewUpdateResponse, error) {
	sim := newSimulation(s.Store.Read(), s.Now())
	defer sim.close()
	current, _ := sim.before.Services.Get(r.GetServiceId())
	updated, err := s.Control(sim.store).UpdateService(ctx, &api.UpdateServiceRequest{
		ServiceId: r.GetServiceId(), ServiceVersion: current.GetMeta().GetVersion(),
		Spec: r.GetSpec(), Rollback: r.GetRollback(),
	})
	if err != nil {
		return nil, err
	}
	sim.follow(r.GetServiceId(), false)
	if err := sim.settle(ctx); err != nil {
		return nil, err
	}
	return &skep.PreviewUpdateResponse{Warnings: sim.dataWarnings(updated.GetService())}, nil
}
