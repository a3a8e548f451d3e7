package controlapi

import (
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/data/mounts"
	"skep/internal/images/logins"
	"skep/internal/network/ingress"
	"skep/internal/project/hostsettings"
	"skep/internal/service/completion"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// GetService returns a service, with defaults filled in on request.
func (s *Server) GetService(_ context.Context, r *api.GetServiceRequest) (*api.GetServiceResponse, error) {
	service, err := find[*api.Service](s.store.Read(), r.GetServiceId())
	if err != nil {
		return nil, err
	}
	if r.GetInsertDefaults() {
		service = model.Shallow(service)
		service.Spec = model.WithDefaults(service.GetSpec())
	}
	return &api.GetServiceResponse{Service: model.RedactService(service)}, nil
}

// ListServices returns the services that match the filters. A runtime is "container",
// "attachment" or the kind of a generic runtime.
func (s *Server) ListServices(_ context.Context, r *api.ListServicesRequest) (*api.ListServicesResponse, error) {
	f := r.GetFilters()
	services := list(named(s.store.Read().Services, f.GetNames()), func(v *api.Service) bool {
		a := v.GetSpec().GetAnnotations()
		return matchAll(f, v.GetId(), a.GetName(), a.GetLabels()) &&
			among(f.GetRuntimes(), model.RuntimeOf(v.GetSpec().GetTask()))
	})
	for i, v := range services {
		services[i] = model.RedactService(v)
	}
	return &api.ListServicesResponse{Services: services}, nil
}

// CreateService stores a service. A job starts its first iteration immediately, unless it is scheduled.
func (s *Server) CreateService(ctx context.Context, r *api.CreateServiceRequest) (*api.CreateServiceResponse, error) {
	if err := s.checkService(r.GetSpec()); err != nil {
		return nil, err
	}
	if err := checkSwap(nil, r.GetSpec()); err != nil {
		return nil, err
	}
	if err := hostsettings.CheckWrite(ctx, nil, r.GetSpec()); err != nil {
		return nil, err
	}
	if err := hostsettings.CheckPorts(ctx, s.store.Read(), nil, r.GetSpec()); err != nil {
		return nil, err
	}
	service := &api.Service{Id: s.newID(), Spec: storedForm(r.GetSpec()), SpecVersion: &api.Version{}}
	err := create(ctx, s, func(tx *store.Tx) (store.Object, error) {
		if state.Scheduled(r.GetSpec()) {
			service.JobStatus = &api.JobStatus{JobIteration: &api.Version{}}
		} else if model.Job(r.GetSpec()) {
			service.JobStatus = &api.JobStatus{JobIteration: &api.Version{}, LastExecution: timestamppb.New(tx.Now())}
		}
		if err := checkAgainstCluster(tx.Snapshot, service.GetId(), r.GetSpec(), true); err != nil {
			return nil, err
		}
		if err := s.checkImage(tx.Snapshot, r.GetSpec()); err != nil {
			return nil, err
		}
		if err := completion.Create(tx, service); err != nil {
			return nil, err
		}
		return service, logins.Supersede(tx, service.GetId(), nil, r.GetSpec())
	})
	if err != nil {
		return nil, err
	}
	return &api.CreateServiceResponse{Service: model.RedactService(service)}, nil
}

// storedForm returns a requested spec as it is stored.
func storedForm(spec *api.ServiceSpec) *api.ServiceSpec {
	spec = model.Shallow(state.WithReadSocket(spec))
	spec.Annotations = state.WithStoredPolicy(spec.Annotations)
	return spec
}

// RemoveService deletes a service. The orchestrator then stops its tasks.
func (s *Server) RemoveService(ctx context.Context, r *api.RemoveServiceRequest) (*api.RemoveServiceResponse, error) {
	if err := remove(ctx, s, r.GetServiceId(), mounts.Removed); err != nil {
		return nil, err
	}
	return &api.RemoveServiceResponse{}, nil
}

// checkService validates a spec without reading the store.
func (s *Server) checkService(spec *api.ServiceSpec) error {
	if err := model.CheckService(spec); err != nil {
		return err
	}
	return s.checkTemplates(spec)
}

// checkAgainstCluster validates a spec against other objects. It only looks for port
// conflicts if portsChanged is set.
func checkAgainstCluster(s *store.Snapshot, id string, spec *api.ServiceSpec, portsChanged bool) error {
	if err := checkNetworks(s, spec); err != nil {
		return err
	}
	if portsChanged {
		if err := checkPorts(s, id, spec); err != nil {
			return err
		}
		old, _ := s.Services.Get(id)
		if err := ingress.CheckChange(s, old, spec); err != nil {
			return err
		}
	}
	if err := checkIngress(s, spec.GetEndpoint()); err != nil {
		return err
	}
	return checkReferences(s, spec.GetTask())
}
