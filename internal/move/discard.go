package move

import (
	"cmp"
	"context"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/volumes/claims"
	"skep/internal/volumes/operation"
	"skep/model"
	"skep/store"
)

// DiscardVolumeCopy implements skep.VolumeMovesServer.
func (s *Server) DiscardVolumeCopy(ctx context.Context, r *skep.DiscardVolumeCopyRequest) (*skep.DiscardVolumeCopyResponse, error) {
	current, err := s.Current(ctx)
	if err != nil {
		return nil, err
	}
	at, err := endpointOf(current, r.GetNodeId())
	if err != nil {
		return nil, err
	}
	x, name := claims.NewIndex(current), r.GetVolume()
	if state.IsReplacedCopy(name) {
		if r.GetAcceptedLoss() == "" {
			return nil, model.Errorf(model.Precondition, "nothing was deleted: deleting a replaced copy needs a confirmation; upgrade swarmctl")
		}
		return &skep.DiscardVolumeCopyResponse{}, s.DiscardReplaced(ctx, at, name)
	}
	n, _ := current.Nodes.Get(at.NodeId)
	leftover, err := x.Leftover(current, n, name)
	if err != nil {
		return nil, model.Errorf(model.Precondition, "nothing was deleted: %w", err)
	}
	if busy := operation.Busy(current, name); busy != nil {
		return nil, model.Errorf(model.Precondition, "nothing was deleted: %w", busy)
	}
	if loss := x.Loss(current, leftover); loss != "" && loss != r.GetAcceptedLoss() {
		return nil, model.Errorf(model.Precondition, "nothing was deleted: %s; to delete it anyway, run the command with --yes", loss)
	}
	records := x.DeletableRecords(current, name, at.NodeId) // a report may show the volume as gone before they are deleted
	if !x.Gone(leftover) {
		volume := &skep.MovedVolume{Name: name, Id: cmp.Or(leftover.Claim.VolumeId, x.Volume(at.NodeId, name).GetRecord().GetId())}
		request := &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_DISCARD, Volumes: []*skep.MovedVolume{volume}}
		if _, err := ask(ctx, current, s.Mover.Nodes, at, request); err != nil {
			return nil, err
		}
	}
	return &skep.DiscardVolumeCopyResponse{}, s.Store.Update(ctx, func(tx *store.Tx) error {
		return claims.NewIndex(tx.Snapshot).Discarded(tx.Snapshot, records).Apply(tx)
	})
}
