package nodelinknode

import (
	"context"

	"skep/api/skep"
	"skep/model"
)

func (r *Responder) answerForHost(ctx context.Context, request *skep.NodeHostRequest) (*skep.NodeMessage, error) {
	if r.cfg.Host == nil {
		return nil, model.Errorf(model.Precondition, "its swarmd runs without --engine")
	}
	reply, err := r.cfg.Host(ctx, request)
	return &skep.NodeMessage{Message: &skep.NodeMessage_Host{Host: reply}}, err
}
