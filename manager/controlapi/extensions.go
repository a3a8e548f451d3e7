package controlapi

import (
	"context"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// CreateExtension registers a new resource kind. Extensions are immutable.
func (s *Server) CreateExtension(ctx context.Context, r *api.CreateExtensionRequest) (*api.CreateExtensionResponse, error) {
	if err := model.CheckExtension(r.GetAnnotations()); err != nil {
		return nil, err
	}
	name := r.GetAnnotations().GetName()
	for kind := store.KindNode; kind <= store.KindResource; kind++ {
		if strings.EqualFold(name, kind.String()) {
			return nil, model.Errorf(model.Exists, "extension %q has the name of a built-in kind; choose another name", name)
		}
	}
	if state.Reserved(name) {
		return nil, model.Errorf(model.Invalid, "extension name %.80q is reserved; choose another name", name)
	}
	extension := &api.Extension{Id: s.newID(), Annotations: r.GetAnnotations(), Description: r.GetDescription()}
	if err := model.CheckWellFormed("extension", extension); err != nil {
		return nil, err
	}
	if err := create(ctx, s, func(*store.Tx) (store.Object, error) { return extension, nil }); err != nil {
		return nil, err
	}
	return &api.CreateExtensionResponse{Extension: extension}, nil
}

// GetExtension returns an extension.
func (s *Server) GetExtension(_ context.Context, r *api.GetExtensionRequest) (*api.GetExtensionResponse, error) {
	extension, err := find[*api.Extension](s.store.Read(), r.GetExtensionId())
	if err != nil {
		return nil, err
	}
	return &api.GetExtensionResponse{Extension: extension}, nil
}

// RemoveExtension deletes an extension that has no resources.
func (s *Server) RemoveExtension(ctx context.Context, r *api.RemoveExtensionRequest) (*api.RemoveExtensionResponse, error) {
	err := remove(ctx, s, r.GetExtensionId(), func(tx *store.Tx, extension *api.Extension) error {
		name := extension.GetAnnotations().GetName()
		if state.Reserved(name) {
			return model.Errorf(model.Invalid, "extension %.80q is managed by the swarm: it cannot be removed; only remove extensions that you created", name)
		}
		var users []string
		for o := range tx.ResourcesOf(name) {
			users = append(users, o.GetAnnotations().GetName())
		}
		if len(users) == 0 {
			return nil
		}
		slices.Sort(users)
		return model.Errorf(model.Invalid, "extension %q is in use by the following resource(s): %s; remove them first", name, quoteNames(users))
	})
	if err != nil {
		return nil, err
	}
	return &api.RemoveExtensionResponse{}, nil
}
