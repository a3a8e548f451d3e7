package apply

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/project/compose"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// keepFolderModes keeps an engine from giving the volume of a folder that all users can write to the mode that the
// image has there. A mount keeps that setting, because the mode differs between checkouts. old is nil for a new service.
func (d *Deployment) keepFolderModes(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) {
	if !state.IsProject(spec) || d.Options.Rollback {
		return
	}
	deployed := lookup.MountsOf(old.GetSpec().GetTask())
	for _, m := range lookup.MountsOf(spec.GetTask()) {
		if m.GetVolumeOptions() == nil || m.VolumeOptions.Nocopy || !compose.IsFolderVolume(d.Options.Name, m.Source) {
			continue
		}
		if i := slices.IndexFunc(deployed, func(o *api.Mount) bool { return o.Source == m.Source && !o.Readonly }); i >= 0 {
			m.VolumeOptions.Nocopy = deployed[i].GetVolumeOptions().GetNocopy()
		} else if directories := d.LayoutOf(m.Source).GetDirectories(); len(directories) > 0 {
			m.VolumeOptions.Nocopy = compose.WritableByAll(directories[0]) && onlyPairedNodesSuit(s, spec)
		}
	}
}

// LayoutOf returns what the volume of a folder starts with, or nil.
func (r *Request) LayoutOf(volume string) *skep.FolderLayout {
	for _, s := range r.Services {
		for _, layout := range s.FolderLayouts {
			if layout.Volume == volume {
				return layout
			}
		}
	}
	return nil
}

// onlyPairedNodesSuit reports whether a swarmd can set the mode wherever spec runs. Elsewhere, the image's is better than none.
func onlyPairedNodesSuit(s *store.Snapshot, spec *api.ServiceSpec) bool {
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		if !m.Paired() && model.Suits(m.Engine, spec.GetTask()) {
			return false
		}
	}
	return true
}
