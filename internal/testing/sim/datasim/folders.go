package datasim

import (
	"errors"
	"maps"
	"path"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/data/inventory/inventorynode"
	"skep/model"
)

// A folder is a volume whose name is a path. This file has the nodes' side of its move, and the checks of a project.

// dataDir stands for the data directory of an engine.
const dataDir = "/docker"

// moveRecords writes the stamps for folders, and returns the records that m reports.
func (w *world) moveRecords(m *machine, stamps []*skep.VolumeStamp) []*skep.ReportedVolume {
	w.must(m.disk.MkdirAll(dataDir, 0o700))
	records, err := inventorynode.UpdateMoveRecords(m.disk, dataDir, stamps)
	w.must(err)
	for _, r := range records {
		r.Present = m.volumes[r.Name] != nil
	}
	return records
}

func inspectFolders(m *machine, requested []*skep.MovedVolume) (all []*skep.InspectedFolder) {
	for _, folder := range requested {
		f := &skep.InspectedFolder{Folder: &skep.MovedVolume{Name: folder.Name}, AvailableBytes: 1 << 40}
		if v := m.volumes[folder.Name]; v != nil {
			f.Kind, f.Empty = skep.InspectedFolder_PLAIN, len(v.writes) == 0
		}
		all = append(all, f)
	}
	return all
}

// installFolder puts the copy c in place, and keeps what was there.
func (mv *mover) installFolder(m *machine, planned *skep.MovedVolume, c *stagedCopy) error {
	if c == nil {
		return errors.New("there is no verified copy")
	}
	former := m.volumes[planned.Name]
	if former != nil && former == c.installed {
		return nil
	}
	if former != nil && (former.inUse() || len(former.writes) > 0 && !planned.ReplacesCopy) {
		return model.Errorf(model.Precondition, "other files have appeared there")
	}
	delete(m.volumes, planned.Name)
	c.replaced, c.installed = former, mv.w.volumeOn(m, planned.Name)
	c.installed.writes = maps.Clone(c.writes)
	return nil
}

func (mv *mover) takeBackFolder(m *machine, name string, c *stagedCopy) {
	if c == nil || c.installed == nil || c.installed != m.volumes[name] || c.installed.inUse() {
		return
	}
	mv.checkExpendable(c.installed, "deletes")
	c.installed.machine = nil
	delete(m.volumes, name)
	if c.replaced != nil {
		m.volumes[name] = c.replaced
	}
}

// checkProjectStart checks a task that starts with the data of a project whose data must never be lost: its copy has every
// write, and no container on another machine has a copy of that data.
func (w *world) checkProjectStart(m *machine, t *api.Task, c *container) {
	if !w.losesNothing {
		return
	}
	for _, v := range c.volumes {
		for _, other := range w.machines {
			elsewhere := other.volumes[v.name]
			if other == m || elsewhere == nil {
				continue
			}
			if elsewhere.inUse() && writes(t, v.name) {
				w.Fatalf("task %s starts on %s while %s is in use on %s", t.Id, m.id, claims.DataName(v.name), other.id)
			}
			if elsewhere.hasWritesBeyond(v) {
				w.Fatalf("task %s starts on %s with a partial or outdated copy of %s", t.Id, m.id, claims.DataName(v.name))
			}
		}
	}
}

// writes is false for a folder that t only reads, and for a disposable image volume, to which only [world.upload] writes.
func writes(t *api.Task, source string) bool {
	if imagevolume.IsDisposable(source) {
		return false
	}
	return !path.IsAbs(source) || slices.ContainsFunc(t.Spec.GetContainer().GetMounts(), func(m *api.Mount) bool {
		return m.Source == source && !m.Readonly
	})
}
