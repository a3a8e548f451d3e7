package nodelinknode

import (
	"context"

	"skep/api/skep"
	"skep/model"
)

func (r *Responder) reserveNames(ctx context.Context, request *skep.NodeReserveNames) (*skep.NodeMessage, error) {
	if r.cfg.ReserveNames == nil {
		return nil, model.Errorf(model.Unimplemented, "its swarmd runs without --engine")
	}
	return &skep.NodeMessage{Message: &skep.NodeMessage_Host{Host: &skep.NodeHostReply{}}}, r.cfg.ReserveNames(ctx, request)
}
