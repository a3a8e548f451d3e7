package stack

import (
	"context"

	"google.golang.org/grpc"

	"skep/api/skep"
)

// Server serves Stacks. Both fields are required.
type Server struct {
	skep.UnimplementedStacksServer
	Planner *Planner
	Leader  *Leader
}

// History returns the StackHistory service.
func (s *Server) History() skep.StackHistoryServer {
	return &historyServer{Store: s.Planner.Store, Now: s.Planner.Now, ForgetDeploys: s.Leader.forget}
}

// Plan reports what deploying a stack would do.
func (s *Server) Plan(stream grpc.ClientStreamingServer[skep.StackPart, skep.StackPlan]) error {
	r, err := receive(stream.Recv)
	if err != nil {
		return err
	}
	result, err := s.Planner.plan(stream.Context(), r)
	if err != nil {
		return err
	}
	return stream.SendAndClose(result)
}

// Apply writes part of a stack.
func (s *Server) Apply(stream grpc.ClientStreamingServer[skep.StackPart, skep.ApplyStackResponse]) error {
	r, err := receive(stream.Recv)
	if err != nil {
		return err
	}
	response, err := s.apply(stream.Context(), r)
	if err != nil {
		return err
	}
	return stream.SendAndClose(response)
}

func (s *Server) apply(ctx context.Context, r *request) (*skep.ApplyStackResponse, error) {
	var reason string
	if r.options.Deploy != nil {
		if reason = s.Leader.declines(r); reason == "" {
			return s.Leader.submit(ctx, r)
		}
	}
	var recorded *uint64
	if r.options.Record != nil {
		number, err := s.Planner.record(ctx, r)
		if err != nil {
			return nil, err
		}
		recorded = &number
	}
	response, err := s.Planner.deploymentOf(r, s.Planner.Store).apply(ctx)
	response.Recorded, response.Reason = recorded, reason
	return response, err
}
