package controlapi

import (
	"context"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// CreateResource stores an object of a kind registered by an extension.
func (s *Server) CreateResource(ctx context.Context, r *api.CreateResourceRequest) (*api.CreateResourceResponse, error) {
	if err := model.CheckResource(r.GetAnnotations(), r.GetKind()); err != nil {
		return nil, err
	}
	if err := checkUserKind(r.GetKind(), r.GetAnnotations().GetName()); err != nil {
		return nil, err
	}
	resource := &api.Resource{Id: s.newID(), Annotations: r.GetAnnotations(), Kind: r.GetKind(), Payload: r.GetPayload()}
	if err := model.CheckWellFormed("resource", resource); err != nil {
		return nil, err
	}
	err := create(ctx, s, func(tx *store.Tx) (store.Object, error) {
		if e, ok := tx.Extensions.Named(r.GetKind()); !ok || e.GetAnnotations().GetName() != r.GetKind() {
			return nil, model.Errorf(model.Invalid, "resource kind %.80q is not registered; create the extension first", r.GetKind())
		}
		return resource, nil
	})
	if err != nil {
		return nil, err
	}
	return &api.CreateResourceResponse{Resource: resource}, nil
}

// GetResource returns a resource.
func (s *Server) GetResource(_ context.Context, r *api.GetResourceRequest) (*api.GetResourceResponse, error) {
	resource, err := find[*api.Resource](s.store.Read(), r.GetResourceId())
	if err != nil {
		return nil, err
	}
	return &api.GetResourceResponse{Resource: state.Redacted(resource)}, nil
}

// checkUserKind rejects writes to resources of internal kinds.
func checkUserKind(kind, name string) error {
	if state.Reserved(kind) {
		return model.Errorf(model.Invalid, "resource %.80q of kind %q is managed by the swarm: it is read-only; use a kind of your own", name, kind)
	}
	return nil
}

// ListResources returns the resources that match the filters. Internal resources are
// only listed if the filter names their kind.
func (s *Server) ListResources(_ context.Context, r *api.ListResourcesRequest) (*api.ListResourcesResponse, error) {
	f, snapshot := r.GetFilters(), s.store.Read()
	candidates := snapshot.Resources.All()
	if f.GetKind() != "" {
		candidates = snapshot.ResourcesOf(f.GetKind())
	}
	resources := list(candidates, func(o *api.Resource) bool {
		return (f.GetKind() != "" || !state.Reserved(o.GetKind())) &&
			matchAny(f, o.GetId(), o.GetAnnotations().GetName(), o.GetAnnotations().GetLabels())
	})
	for i, o := range resources {
		resources[i] = state.Redacted(o)
	}
	return &api.ListResourcesResponse{Resources: resources}, nil
}

// UpdateResource replaces the annotations and the payload of a resource, where set. The
// name is immutable.
func (s *Server) UpdateResource(ctx context.Context, r *api.UpdateResourceRequest) (*api.UpdateResourceResponse, error) {
	if err := model.CheckWellFormed("resource", &api.Resource{Annotations: r.GetAnnotations(), Payload: r.GetPayload()}); err != nil {
		return nil, err
	}
	resource, err := update(ctx, s, r.GetResourceId(), r.GetResourceVersion(), func(_ *store.Tx, old *api.Resource) (*api.Resource, error) {
		if err := checkUserKind(old.GetKind(), old.GetAnnotations().GetName()); err != nil {
			return nil, err
		}
		resource := model.Shallow(old)
		if a := r.GetAnnotations(); a != nil {
			if before := old.GetAnnotations().GetName(); a.GetName() != before {
				return nil, model.Errorf(model.Invalid, "resource %.80q cannot be renamed to %.80q: names are immutable; create another resource", before, a.GetName())
			}
			resource.Annotations = a
		}
		if r.GetPayload() != nil {
			resource.Payload = r.GetPayload()
		}
		return resource, nil
	})
	if err != nil {
		return nil, err
	}
	return &api.UpdateResourceResponse{Resource: resource}, nil
}

// RemoveResource deletes a resource.
func (s *Server) RemoveResource(ctx context.Context, r *api.RemoveResourceRequest) (*api.RemoveResourceResponse, error) {
	err := remove(ctx, s, r.GetResourceId(), func(_ *store.Tx, o *api.Resource) error {
		return checkUserKind(o.GetKind(), o.GetAnnotations().GetName())
	})
	if err != nil {
		return nil, err
	}
	return &api.RemoveResourceResponse{}, nil
}
