package plan

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/network/netfault"
)

// PreviewUpdate reports what updating one service would do to its local data and its only replica, and which
// broken links its tasks would depend on.
func (s *Planner) PreviewUpdate(ctx context.Context, r *skep.PreviewUpdateRequest) (*skep.PreviewUpdateResponse, error) {
	snapshot := s.Store.Read()
	current, exists := snapshot.Services.Get(r.GetServiceId())
	// Clients ask before every update, and 'docker stack deploy' updates services that have not changed.
	unchanged := r.GetRollback() == api.UpdateServiceRequest_NONE && proto.Equal(r.GetSpec(), current.GetSpec())
	atRisk := claims.HasLocalData(current) || claims.MayHaveLocalData(r.GetSpec().GetTask()) || claims.HasOneReplica(current) ||
		slices.ContainsFunc(netfault.Stored(snapshot).GetLinks(), netfault.Broken)
	if exists && (unchanged || !atRisk) {
		return &skep.PreviewUpdateResponse{}, nil
	}
	before, err := s.stateFor(ctx, r.GetSpec())
	if err != nil {
		return nil, err
	}
	sim := newSimulation(before, s.Now())
	defer sim.Close()
	updated, err := s.Control(sim.Store).UpdateService(ctx, &api.UpdateServiceRequest{
		ServiceId: r.GetServiceId(), ServiceVersion: current.GetMeta().GetVersion(),
		Spec: r.GetSpec(), Rollback: r.GetRollback(),
	})
	if err != nil {
		return nil, err
	}
	sim.Follow(r.GetServiceId(), false)
	if err := sim.Settle(ctx); err != nil {
		return nil, err
	}
	svc := updated.GetService()
	warnings := slices.Concat(sim.volumeWarnings(svc), sim.dataWarnings(svc), sim.pullWarnings(svc), sim.networkWarnings(svc))
	return &skep.PreviewUpdateResponse{Warnings: warnings}, nil
}
