package nodelinknode

import (
	"context"

	"skep/api/skep"
	"skep/model"
)

func (r *Responder) guardContainers(ctx context.Context, request *skep.NodeGuardContainers) (*skep.NodeMessage, error) {
	if r.cfg.Guard == nil {
		return nil, model.Errorf(model.Unimplemented, "its swarmd runs without --engine")
	}
	reply, err := r.cfg.Guard(ctx, request)
	return &skep.NodeMessage{Message: &skep.NodeMessage_GuardedContainers{GuardedContainers: reply}}, err
}
