package move

import (
	"context"
	"path"
	"time"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/store"
)

// reported returns the current state once the source of a request has reported its volumes, or the patience is over.
// A slow machine would otherwise be refused for a report that is on its way.
func (s *Server) reported(ctx context.Context, r *skep.PlanVolumeMovesRequest) (*store.Snapshot, error) {
	for began := time.Now(); ; {
		current, err := s.Current(ctx)
		if err != nil || time.Since(began) >= s.ReportPatience || !reportIsLate(current, r) {
			return current, err
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func reportIsLate(s *store.Snapshot, r *skep.PlanVolumeMovesRequest) bool {
	x := claims.NewIndex(s)
	for _, c := range claims.List(s) {
		drained := r.GetVolume() == "" && c.NodeId == r.GetFrom()
		ofStack := r.GetStack() != "" && claims.BelongsTo(s, c.Service, r.Stack)
		switch {
		case c.Volume != r.GetVolume() && !drained && !ofStack, !claims.StateOf(c).Places():
		case path.IsAbs(c.Volume), x.Volume(c.NodeId, c.Volume).GetDefined(): // these never get an ID
		case transfer.Unreachable(s, &skep.MoveEndpoint{NodeId: c.NodeId}) != nil:
		case c.VolumeId == "", x.Inventory(c.NodeId).GetError() != "":
			return true
		}
	}
	return false
}
