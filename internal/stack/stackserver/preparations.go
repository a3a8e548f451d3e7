package stackserver

import (
	"context"

	"google.golang.org/grpc"

	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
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

// ListComposeImages returns the images that the services of a stack have run under Docker Compose.
func (p preparations) ListComposeImages(ctx context.Context, r *skep.ListComposeImagesRequest) (*skep.ListComposeImagesResponse, error) {
	if caller := rights.From(ctx); caller.Restricted() && !caller.Deploys(r.Stack) {
		return nil, caller.Admit(rights.Admins, "listing the images of another stack")
	}
	s := p.stacks.Planner.Store.Read()
	if withReports := p.stacks.Planner.WithReports; withReports != nil { // a stored report may lack the latest task
		var err error
		if s, err = withReports(placement.ForStack(p.stacks.Planner.Store)(ctx, r.Stack)); err != nil {
			return nil, err
		}
	}
	index := claims.NewIndex(s)
	response := &skep.ListComposeImagesResponse{Builds: index.ComposeBuilds(s, r.Stack)}
	for _, project := range []string{r.Stack, r.Stack + claims.OutsideSuffix} {
		for _, c := range index.ComposePredecessors(s, project) {
			if len(c.Digests) > 0 {
				response.Predecessors = append(response.Predecessors,
					&skep.ComposePredecessor{Project: c.Project, Service: c.Service, Tag: c.Tag, Digests: c.Digests})
			}
		}
	}
	return response, nil
}
