package apply

import (
	"skep/api"
	"skep/api/skep"
	"skep/internal/service/converge"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// supplyNoRestart keeps a project's script from running again after it has failed halfway. That is a label of the
// service, so a change replaces no task. old is nil for a new service.
func (d *Deployment) supplyNoRestart(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) {
	if d.staysDown(s, old, spec) {
		spec.Annotations.Labels[state.NoRestartLabel] = "true"
	}
}

func (d *Deployment) staysDown(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) bool {
	service := d.byName[spec.Annotations.Name]
	if service.GetRestart() != skep.StackService_ONLY_A_SERVER {
		return service.GetRestart() == skep.StackService_NEVER
	}
	if isServer(spec) || reliesOnEarlierDefault(s, old) {
		return false
	}
	image := service.GetMountFacts().GetImage()
	if image == nil || model.Job(spec) { // a registry that is silent for a while must not change a deployed service, nor an image a job
		return state.NoRestart(old.GetSpec())
	}
	return image.ServesNothing
}

// isServer also looks at the labels of the container, which a proxy on a local network reads.
func isServer(spec *api.ServiceSpec) bool {
	container := &api.ServiceSpec{Annotations: &api.Annotations{Labels: spec.GetTask().GetContainer().GetLabels()}}
	return converge.Serves(spec) || converge.HasRouterLabel(container)
}

// reliesOnEarlierDefault reports whether old may date from release 0.12.0 or earlier, which restarted every failed
// service without a policy. The record of the release was created when the last such manager had gone.
func reliesOnEarlierDefault(s *store.Snapshot, old *api.Service) bool {
	onFailure := old.GetSpec().GetTask().GetRestart().GetCondition() == api.RestartPolicy_ON_FAILURE
	if !onFailure || state.NoRestart(old.Spec) {
		return false
	}
	upgrade, isUpgraded := s.Resources.Get(state.ReleaseKind)
	return !isUpgraded || old.GetMeta().GetCreatedAt().AsTime().Before(upgrade.GetMeta().GetCreatedAt().AsTime())
}
