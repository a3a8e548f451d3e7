package controlapi

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/images/logins"
	"skep/internal/project/hostsettings"
	"skep/internal/service/completion"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// UpdateService replaces a service's spec or rolls it back. See model.Updated for the effect
// on an unfinished update. Updating a job reruns it; see model.RunsAgain for the exceptions.
func (s *Server) UpdateService(ctx context.Context, r *api.UpdateServiceRequest) (*api.UpdateServiceResponse, error) {
	if err := s.checkService(r.GetSpec()); err != nil {
		return nil, err
	}
	var next func(tx *store.Tx, old *api.Service) (*api.Service, error)
	switch r.GetRollback() {
	case api.UpdateServiceRequest_NONE:
		next = func(tx *store.Tx, old *api.Service) (*api.Service, error) {
			if err := hostsettings.CheckWrite(ctx, old.GetSpec(), r.GetSpec()); err != nil {
				return nil, err
			}
			if err := hostsettings.CheckPorts(ctx, tx.Snapshot, old.GetSpec(), r.GetSpec()); err != nil {
				return nil, err
			}
			if err := hostsettings.CheckScale(ctx, old.GetSpec(), r.GetSpec()); err != nil {
				return nil, err
			}
			if err := hostsettings.CheckPortScale(ctx, tx.Snapshot, old.GetSpec(), r.GetSpec()); err != nil {
				return nil, err
			}
			if err := checkImageReachesNodes(tx.Snapshot, old, r.GetSpec()); err != nil {
				return nil, err
			}
			return updated(tx, old, storedForm(r.GetSpec()))
		}
	case api.UpdateServiceRequest_PREVIOUS:
		next = rolledBack
	default:
		return nil, model.Errorf(model.Invalid, "unknown rollback value %d: send NONE or PREVIOUS", r.GetRollback())
	}
	service, err := update(ctx, s, r.GetServiceId(), r.GetServiceVersion(), func(tx *store.Tx, old *api.Service) (*api.Service, error) {
		v, err := next(tx, old)
		if err != nil {
			return nil, err
		}
		if err := s.checkImage(tx.Snapshot, v.GetSpec()); err != nil {
			return nil, err
		}
		runsAgain := r.GetRollback() == api.UpdateServiceRequest_PREVIOUS || model.RunsAgain(old.GetSpec(), v.GetSpec())
		return v, completion.Update(tx, old, v, completion.IntentOf(ctx), runsAgain)
	})
	if err != nil {
		return nil, err
	}
	return &api.UpdateServiceResponse{Service: model.RedactService(service)}, nil
}

// updated returns a copy of old with a new spec.
func updated(tx *store.Tx, old *api.Service, spec *api.ServiceSpec) (*api.Service, error) {
	if err := checkImmutable(old.GetSpec(), spec); err != nil {
		return nil, err
	}
	if err := checkSwap(old.GetSpec(), spec); err != nil {
		return nil, err
	}
	spec = keepPortOrder(old.GetSpec(), spec)
	if claims.CanWriteData(&api.Service{Spec: spec}, spec.GetTask()) && !claims.CanWriteData(old, old.GetSpec().GetTask()) {
		spec = model.Shallow(spec)
		state.RevokeStartFirst(spec)
	}
	portsChanged := !samePorts(old.GetSpec(), spec)
	if err := checkAgainstCluster(tx.Snapshot, old.GetId(), spec, portsChanged); err != nil {
		return nil, err
	}
	if err := logins.Supersede(tx, old.GetId(), old.GetSpec(), spec); err != nil {
		return nil, err
	}
	unfinished := model.UpdateUnfinished(old, tx.TasksOf(old.GetId()), tx.Nodes.Get)
	return model.Updated(old, model.KeepCredentials(old.GetSpec(), spec), unfinished, tx.Now()), nil
}

// keepPortOrder returns spec with the ports of old, if a container's ports differ only in their order.
// Clients sort them differently, and another order would replace every task. The order matters only to
// a process, which gets the first port as its PORT.
func keepPortOrder(old, spec *api.ServiceSpec) *api.ServiceSpec {
	have, want := old.GetEndpoint().GetPorts(), spec.GetEndpoint().GetPorts()
	if spec.GetTask().GetContainer() == nil || len(want) == 0 || !slices.Equal(portSet(have), portSet(want)) {
		return spec
	}
	spec = model.Shallow(spec)
	spec.Endpoint = &api.EndpointSpec{Mode: spec.Endpoint.Mode, Ports: have}
	return spec
}

// portSet describes ports regardless of their order.
func portSet(ports []*api.PortConfig) []string {
	set := make([]string, len(ports))
	for i, p := range ports {
		set[i] = fmt.Sprint(p.GetPublishedPort(), p.GetTargetPort(), p.GetProtocol(), p.GetPublishMode(), " ", p.GetName())
	}
	slices.Sort(set)
	return set
}

// rolledBack returns a copy of old with its previous spec restored.
func rolledBack(tx *store.Tx, old *api.Service) (*api.Service, error) {
	if old.GetPreviousSpec() == nil {
		return nil, model.Errorf(model.Precondition, "service %.80q does not have a previous spec: it was never updated, or was already rolled back; update it instead", old.GetSpec().GetAnnotations().GetName())
	}
	portsChanged := !samePorts(old.GetSpec(), old.GetPreviousSpec())
	if err := checkAgainstCluster(tx.Snapshot, old.GetId(), old.GetPreviousSpec(), portsChanged); err != nil {
		return nil, model.Errorf(model.Precondition, "the previous spec is no longer valid in this cluster: %w", err)
	}
	unfinished := model.UpdateUnfinished(old, tx.TasksOf(old.GetId()), tx.Nodes.Get)
	return model.RolledBackOnRequest(imagevolume.BeforeRollback(tx.Snapshot, old), unfinished, tx.Now(), "manually requested rollback"), nil
}

// checkImmutable rejects changes to fields that are fixed at creation.
func checkImmutable(old, spec *api.ServiceSpec) error {
	if before, after := old.GetAnnotations().GetName(), spec.GetAnnotations().GetName(); before != after {
		return model.Errorf(model.Unimplemented, "service %.80q cannot be renamed to %.80q: task names are derived from it; create another service", before, after)
	}
	if before, after := model.ModeName(old), model.ModeName(spec); before != after {
		return model.Errorf(model.Unimplemented, "the mode of a service cannot change from %s to %s; create another service", before, after)
	}
	sameOfTasks := sameNetworks(old.GetTask().GetNetworks(), spec.GetTask().GetNetworks())
	if sameOfTasks && !sameNetworks(old.GetNetworks(), spec.GetNetworks()) {
		return model.Errorf(model.Unimplemented, "the deprecated networks of a service cannot change; set task.networks instead")
	}
	return nil
}

func sameNetworks(a, b []*api.NetworkAttachmentConfig) bool {
	return proto.Equal(&api.TaskSpec{Networks: a}, &api.TaskSpec{Networks: b})
}
