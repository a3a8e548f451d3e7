package nodelinknode

import (
	"context"

	"skep/api/skep"
	"skep/model"
)

// Sites does the part of a paired engine's node in the site checks.
type Sites interface {
	Sockets(context.Context, *skep.NodeListSockets) (*skep.NodeSockets, error)
	Request(context.Context, *skep.NodeRequestSites) (*skep.NodeSiteAnswers, error)
	// Close ends the requests that have outlasted their call.
	Close()
}

func (r *Responder) answerForSites(ctx context.Context, request *skep.ManagerMessage) (*skep.NodeMessage, error) {
	if r.cfg.Sites == nil {
		return nil, model.Errorf(model.Precondition, "its swarmd runs without --engine")
	}
	if list := request.GetListSockets(); list != nil {
		sockets, err := r.cfg.Sites.Sockets(ctx, list)
		return &skep.NodeMessage{Message: &skep.NodeMessage_Sockets{Sockets: sockets}}, err
	}
	answers, err := r.cfg.Sites.Request(ctx, request.GetRequestSites())
	return &skep.NodeMessage{Message: &skep.NodeMessage_SiteAnswers{SiteAnswers: answers}}, err
}
