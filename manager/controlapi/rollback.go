package controlapi

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/model"
	"skep/store"
)

// mayRollBack reports whether the previous spec of v must stay runnable.
func mayRollBack(s *store.Snapshot, v *api.Service) bool {
	return model.Updating(v) || model.UpdatePaused(v) || model.UpdateUnfinished(v, s.TasksOf(v.GetId()), s.Nodes.Get)
}

// untilReleased says what makes v give up its previous spec. The name is in double quotes, so that the guard
// recognizes it and the command can still be pasted.
func untilReleased(v *api.Service) string {
	switch name := store.NameOf(v); {
	case model.UpdatePaused(v):
		return fmt.Sprintf("the update of %q is paused: finish it with 'swarmctl service resume %[1]q', "+
			"or update the service to a spec that works", name)
	case model.Updating(v), v.GetUpdateStatus() == nil: // without a status, the update is about to start
		return "wait for the update to finish"
	default:
		return fmt.Sprintf("the update of %q did not succeed: update the service to a spec that works", name)
	}
}

// checkNoRollbackNeeds rejects removing an object that an unfinished update needs to roll back.
func checkNoRollbackNeeds(s *store.Snapshot, kind model.Kind, o store.Object, name string, uses func(*api.ServiceSpec) bool) error {
	var users []*api.Service
	var advice []string
	for v := range s.Services.All() {
		if uses(v.GetPreviousSpec()) && mayRollBack(s, v) {
			users, advice = append(users, v), append(advice, untilReleased(v))
		}
	}
	if len(users) == 0 {
		return nil
	}
	// Advice to act sorts before advice to wait, which would not be enough.
	return model.Errorf(kind, "%s %.80q is in use by the following service(s), whose update is unfinished: %s. A rollback would need it; %s",
		store.KindOf(o), name, quoteNames(namesOf(slices.Values(users))), slices.Min(advice))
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
