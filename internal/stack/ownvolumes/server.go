package ownvolumes

import (
	"context"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/lookup"
	"skep/model"
	"skep/store"
)

// Server implements the StackVolumes service. All fields are required.
type Server struct {
	skep.UnimplementedStackVolumesServer
	// Current returns the state of the swarm with the reports that the nodes give now.
	Current func(context.Context) (*store.Snapshot, error)
	// Delete deletes a node's volume with its claims.
	Delete func(ctx context.Context, current *store.Snapshot, nodeID, name string) error
}

// ListStackVolumes implements skep.StackVolumesServer.
func (s *Server) ListStackVolumes(ctx context.Context, r *skep.ListStackVolumesRequest) (*skep.ListStackVolumesResponse, error) {
	current, err := s.stateFor(ctx, r.GetStack())
	if err != nil {
		return nil, err
	}
	own, keptCopies := find(current, r.GetStack())
	return &skep.ListStackVolumesResponse{Volumes: own, KeptCopies: keptCopies}, nil
}

// DeleteStackVolume implements skep.StackVolumesServer. A volume that is gone already is no error.
func (s *Server) DeleteStackVolume(ctx context.Context, r *skep.DeleteStackVolumeRequest) (*skep.DeleteStackVolumeResponse, error) {
	current, err := s.stateFor(ctx, r.GetStack())
	if err != nil {
		return nil, err
	}
	if len(lookup.ServicesOf(current, r.GetStack())) > 0 {
		return nil, model.Errorf(model.Precondition, "stack %.80s has services: remove them first", r.GetStack())
	}
	own, _ := find(current, r.GetStack())
	for _, v := range own {
		if v.Name != r.GetName() || v.NodeId != r.GetNodeId() {
			continue
		}
		if v.Obstacle != "" {
			return nil, model.Errorf(model.Precondition, "%s", v.Obstacle)
		}
		return &skep.DeleteStackVolumeResponse{}, s.Delete(ctx, current, v.NodeId, v.Name)
	}
	if claims.NewIndex(current).Volume(r.GetNodeId(), r.GetName()) != nil {
		return nil, model.Errorf(model.Precondition, "it is not the stack's own, or something else uses it")
	}
	return &skep.DeleteStackVolumeResponse{}, nil
}

func (s *Server) stateFor(ctx context.Context, stack string) (*store.Snapshot, error) {
	if stack == "" { // that would match every volume without a label
		return nil, model.Errorf(model.Invalid, "the request names no stack: specify one")
	}
	return s.Current(ctx)
}
