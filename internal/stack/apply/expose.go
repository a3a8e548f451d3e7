package apply

import (
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/store"
)

// This file exposes the targets of the ports that a service on a local network does not publish. Releases up to 0.10.0
// did not, and no running task restarts only for that.

// keepExposedTargets exposes the targets if old does. It must precede every step that asks whether the tasks change.
func (d *Deployment) keepExposedTargets(old *api.Service, spec *api.ServiceSpec) {
	h, adds := d.withExposedTargets(spec)
	if adds && slices.Equal(h.Expose, state.HostSettingsOf(old.GetSpec().GetTask()).Expose) {
		state.SetHostSettings(spec.Task.GetContainer(), h)
	}
}

// exposeTargets exposes the targets if the service gets new tasks anyway. old is nil for a new service.
func (d *Deployment) exposeTargets(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) {
	if h, adds := d.withExposedTargets(spec); adds && d.changesTasks(s, old, spec) {
		state.SetHostSettings(spec.Task.GetContainer(), h)
	}
}

// withExposedTargets returns the host settings of spec with all targets, and whether spec lacks any.
func (d *Deployment) withExposedTargets(spec *api.ServiceSpec) (_ state.HostSettings, adds bool) {
	h := state.HostSettingsOf(spec.GetTask())
	if len(h.Networks) == 0 || d.hasFinalSpecs() {
		return h, false
	}
	for _, target := range d.byName[spec.Annotations.Name].GetUnpublishedTargets() {
		if !slices.Contains(h.Expose, target) {
			h.Expose = append(h.Expose, target)
			adds = true
		}
	}
	return h, adds
}
