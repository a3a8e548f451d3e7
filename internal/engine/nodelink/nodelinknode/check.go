package nodelinknode

import (
	"context"

	"skep/api/skep"
	"skep/model"
)

func (r *Responder) readCheck(ctx context.Context, request *skep.NodeReadCheck) (*skep.NodeMessage, error) {
	if r.cfg.ReadCheck == nil {
		return nil, model.Errorf(model.Precondition, "its swarmd runs without --engine")
	}
	check, err := r.cfg.ReadCheck(ctx, request.GetTaskId())
	return &skep.NodeMessage{Message: &skep.NodeMessage_Check{Check: check}}, err
}

func (r *Responder) findWrites(ctx context.Context, request *skep.NodeFindWrites) (*skep.NodeMessage, error) {
	if r.cfg.FindWrites == nil {
		return nil, model.Errorf(model.Precondition, "its swarmd runs without --engine")
	}
	writes, err := r.cfg.FindWrites(ctx, request)
	return &skep.NodeMessage{Message: &skep.NodeMessage_Writes{Writes: writes}}, err
}
