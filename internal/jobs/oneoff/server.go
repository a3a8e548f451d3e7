package oneoff

import (
	"context"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/project/hostsettings"
	"skep/model"
	"skep/store"
)

// Server implements the OneOff service. All fields are required.
type Server struct {
	skep.UnimplementedOneOffServer
	Store   *store.Store
	Control api.ControlServer
	// Screen applies the feature gates, as it would to a client's request.
	Screen func(request proto.Message) error
	NewID  func() string
}

// Run implements skep.OneOffServer.
func (s *Server) Run(ctx context.Context, r *skep.RunRequest) (*skep.RunResponse, error) {
	return s.create(ctx, r, func(*store.Snapshot, *api.ServiceSpec) error { return nil })
}

// create creates the job for a request, with the changes that adapt makes.
func (s *Server) create(
	ctx context.Context, r *skep.RunRequest, adapt func(*store.Snapshot, *api.ServiceSpec) error,
) (*skep.RunResponse, error) {
	snapshot := s.Store.Read()
	service, ok := snapshot.Services.Get(r.GetServiceId())
	if !ok {
		return nil, model.Errorf(model.NotFound, "service %.80q not found", r.GetServiceId())
	}
	spec, err := jobSpec(snapshot, service, r, s.NewID())
	if err != nil {
		return nil, err
	}
	if err := adapt(snapshot, spec); err != nil {
		return nil, err
	}
	create := &api.CreateServiceRequest{Spec: spec}
	if err := s.Screen(create); err != nil {
		return nil, err
	}
	created, err := s.Control.CreateService(hostsettings.Allow(ctx), create)
	if err != nil {
		return nil, err
	}
	return &skep.RunResponse{ServiceId: created.GetService().GetId(), Name: spec.GetAnnotations().GetName()}, nil
}
