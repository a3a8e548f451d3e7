package stack

import (
	"google.golang.org/grpc"

	"skep/api/skep"
)

// preparations serves Preparations.
type preparations struct {
	skep.UnimplementedPreparationsServer
	stacks *Server
}

// Preparations returns the Preparations service.
func (s *Server) Preparations() skep.PreparationsServer { return preparations{stacks: s} }

// PullImages pulls the images that a deploy of a stack would need.
func (p preparations) PullImages(stream grpc.ClientStreamingServer[skep.StackPart, skep.PullImagesResponse]) error {
	r, err := p.stacks.receive(stream.Context(), stream.Recv)
	if err != nil {
		return err
	}
	response, err := p.stacks.Leader.PullImages(stream.Context(), r)
	if err != nil {
		return err
	}
	return stream.SendAndClose(response)
}
