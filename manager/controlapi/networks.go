package controlapi

import (
	"context"
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/manager/allocator"
	"skep/model"
	"skep/store"
)

// CreateNetwork stores a network and allocates its subnets and VXLAN IDs.
func (s *Server) CreateNetwork(ctx context.Context, r *api.CreateNetworkRequest) (*api.CreateNetworkResponse, error) {
	if err := model.CheckNetwork(r.GetSpec()); err != nil {
		return nil, err
	}
	if err := model.CheckNewNetworkName(r.GetSpec().GetAnnotations().GetName()); err != nil {
		return nil, err
	}
	if model.Encrypted(r.GetSpec()) {
		if err := s.canEncrypt(); err != nil {
			return nil, err
		}
	}
	var network *api.Network
	err := create(ctx, s, func(tx *store.Tx) (store.Object, error) {
		if err := checkOneIngress(tx.Snapshot, r.GetSpec()); err != nil {
			return nil, err
		}
		var err error
		network, err = allocator.NewNetwork(tx.Snapshot, s.newID(), r.GetSpec())
		return network, err
	})
	if err != nil {
		return nil, err
	}
	return &api.CreateNetworkResponse{Network: network}, nil
}

func checkOneIngress(s *store.Snapshot, spec *api.NetworkSpec) error {
	if !model.IsIngress(spec) {
		return nil
	}
	for n := range s.Networks.All() {
		if model.IsIngress(n.GetSpec()) {
			return model.Errorf(model.Exists, "ingress network %q already exists: a swarm can only have one; remove it first, or create a regular network", n.GetSpec().GetAnnotations().GetName())
		}
	}
	return nil
}

// GetNetwork returns a network, by ID only.
func (s *Server) GetNetwork(_ context.Context, r *api.GetNetworkRequest) (*api.GetNetworkResponse, error) {
	n, err := find[*api.Network](s.store.Read(), r.GetNetworkId())
	if err != nil {
		return nil, err
	}
	return &api.GetNetworkResponse{Network: n}, nil
}

// ListNetworks returns the networks that match the filters.
func (s *Server) ListNetworks(_ context.Context, r *api.ListNetworksRequest) (*api.ListNetworksResponse, error) {
	f := r.GetFilters()
	networks := list(named(s.store.Read().Networks, f.GetNames()), func(n *api.Network) bool {
		a := n.GetSpec().GetAnnotations()
		return matchAll(f, n.GetId(), a.GetName(), a.GetLabels())
	})
	return &api.ListNetworksResponse{Networks: networks}, nil
}

// RemoveNetwork deletes an unused network, by ID only.
func (s *Server) RemoveNetwork(ctx context.Context, r *api.RemoveNetworkRequest) (*api.RemoveNetworkResponse, error) {
	err := remove(ctx, s, r.GetNetworkId(), func(tx *store.Tx, n *api.Network) error {
		name := n.GetSpec().GetAnnotations().GetName()
		if n.GetSpec().GetAnnotations().GetLabels()[model.PredefinedLabel] == "true" {
			return model.Errorf(model.Precondition, "network %.80q is predefined: it cannot be removed; only remove networks that you created", name)
		}
		var inUse error
		if model.IsIngress(n.GetSpec()) {
			inUse = checkIngressUnused(tx.Snapshot, name)
		} else {
			inUse = checkNetworkUnused(tx.Snapshot, n)
		}
		if inUse != nil {
			return inUse
		}
		return checkNoRollbackNeedsNetwork(tx.Snapshot, n)
	})
	if err != nil {
		return nil, err
	}
	return &api.RemoveNetworkResponse{}, nil
}

func checkIngressUnused(s *store.Snapshot, name string) error {
	for v := range s.Services.All() {
		for _, p := range v.GetSpec().GetEndpoint().GetPorts() {
			if p.GetPublishMode() == api.PortConfig_INGRESS {
				return model.Errorf(model.Precondition, "ingress network %.80q is in use by service %q, which publishes port %s through it; remove the port or the service first", name, v.GetSpec().GetAnnotations().GetName(), model.PortText(p))
			}
		}
	}
	return nil
}

func checkNetworkUnused(s *store.Snapshot, n *api.Network) error {
	name := n.GetSpec().GetAnnotations().GetName()
	for v := range s.Services.All() {
		if attached(v.GetSpec().GetTask().GetNetworks(), n) || attached(v.GetSpec().GetNetworks(), n) {
			return model.Errorf(model.Precondition, "network %.80q is in use by service %q; update or remove the service first", name, v.GetSpec().GetAnnotations().GetName())
		}
	}
	for t := range s.Tasks.All() {
		live := model.Wanted(state.DesiredOnNode(t)) && !model.Terminal(t.GetStatus().GetState())
		if live && attached(t.GetSpec().GetNetworks(), n) {
			return model.Errorf(model.Precondition, "network %.80q is in use by task %s; stop the task first", name, t.GetId())
		}
	}
	return nil
}

// attached reports whether an attachment refers to n by ID or name.
func attached(attachments []*api.NetworkAttachmentConfig, n *api.Network) bool {
	return slices.ContainsFunc(attachments, func(a *api.NetworkAttachmentConfig) bool {
		return a.GetTarget() == n.GetId() || a.GetTarget() == n.GetSpec().GetAnnotations().GetName()
	})
}
