package nodelinknode

import (
	"context"

	"skep/api/skep"
	"skep/model"
)

func (r *Responder) handOverFiles(ctx context.Context, request *skep.NodeHandOverFiles) (*skep.NodeMessage, error) {
	if r.cfg.HandOver == nil {
		return nil, model.Errorf(model.Precondition, "its swarmd runs without --engine")
	}
	return &skep.NodeMessage{Message: &skep.NodeMessage_HandedOverFiles{HandedOverFiles: r.cfg.HandOver(ctx, request)}}, nil
}

func (r *Responder) revealContainers(ctx context.Context, request *skep.NodeRevealContainers) (*skep.NodeMessage, error) {
	if r.cfg.Reveal == nil {
		return nil, model.Errorf(model.Precondition, "its swarmd runs without --engine")
	}
	return &skep.NodeMessage{}, r.cfg.Reveal(ctx, request)
}
