package controlapi

import (
	"slices"

	"skep/api"
	"skep/model"
	"skep/store"
)

// mayRollBack reports whether the previous spec of v must stay runnable.
func mayRollBack(s *store.Snapshot, v *api.Service) bool {
	return model.Updating(v) || model.UpdatePaused(v) || model.UpdateUnfinished(v, s.TasksOf(v.GetId()), s.Nodes.Get)
}

// rollbackUsers returns the names of the services that may roll back to a spec matched by uses.
func rollbackUsers(s *store.Snapshot, uses func(*api.ServiceSpec) bool) []string {
	return namesOf(func(yield func(*api.Service) bool) {
		for v := range s.Services.All() {
			if uses(v.GetPreviousSpec()) && mayRollBack(s, v) && !yield(v) {
				return
			}
		}
	})
}

// checkNoRollbackNeeds rejects removing an object that an unfinished update needs to roll back.
func checkNoRollbackNeeds(s *store.Snapshot, kind model.Kind, o store.Object, name string, uses func(*api.ServiceSpec) bool) error {
	if names := rollbackUsers(s, uses); len(names) > 0 {
		return model.Errorf(kind, "%s %.80q is in use by the following service(s), which are being updated: %s. A rollback would need it; wait for the update to finish", store.KindOf(o), name, quoteNames(names))
	}
	return nil
}

func checkNoRollbackNeedsNetwork(s *store.Snapshot, n *api.Network) error {
	return checkNoRollbackNeeds(s, model.Precondition, n, n.GetSpec().GetAnnotations().GetName(), func(spec *api.ServiceSpec) bool {
		if model.IsIngress(n.GetSpec()) {
			return slices.ContainsFunc(spec.GetEndpoint().GetPorts(), func(p *api.PortConfig) bool { return p.GetPublishMode() == api.PortConfig_INGRESS })
		}
		return attached(spec.GetTask().GetNetworks(), n) || attached(spec.GetNetworks(), n)
	})
}

// checkNoRollbackNeedsVolume protects volumes mounted by name. A group's members are interchangeable.
func checkNoRollbackNeedsVolume(s *store.Snapshot, v *api.Volume) error {
	name := v.GetSpec().GetAnnotations().GetName()
	return checkNoRollbackNeeds(s, model.Precondition, v, name, func(spec *api.ServiceSpec) bool {
		return slices.ContainsFunc(model.VolumeMounts(spec.GetTask()), func(m model.VolumeMount) bool { return m.Source == name })
	})
}
