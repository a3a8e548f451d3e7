package apply

import (
	"slices"

	"skep/api"
	"skep/internal/data/anonymous"
	"skep/internal/data/imagevolume"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/store"
)

// This file keeps a rollback from dropping a named volume to which a deploy has moved the files of another one.

// keepCarriedVolumes gives spec the marks that old has on such volumes, and adds the volumes to the spec of a rollback.
// old is nil for a new service.
func (d *Deployment) keepCarriedVolumes(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) {
	if old == nil || !state.IsProject(spec) {
		return
	}
	for _, before := range lookup.MountsOf(old.Spec.Task) {
		if !imagevolume.IsCarried(before) {
			continue
		}
		if m := anonymous.MountAt(spec.Task, before.Target); m.GetSource() == before.Source {
			imagevolume.MarkCarriedFrom(m, imagevolume.CarriedFrom(before))
			continue
		}
		getsFilesBack := slices.Contains(d.Restored, imagevolume.CarriedFrom(before))
		if d.Options.Rollback && !getsFilesBack && imagevolume.ReplaceEmptied(spec, before) {
			continue
		}
		isNeeded := d.Options.Rollback && imagevolume.OutlastsRollback(store.NameOf(old), before, spec)
		if isNeeded && !imagevolume.RunsOnlyWithout(s, old, before) {
			imagevolume.Set(spec, before)
		}
	}
}
