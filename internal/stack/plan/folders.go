package plan

import (
	"fmt"
	"path"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/data/mounts"
	"skep/internal/project/compose"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/store"
)

// This file finds the data that a service would abandon by mounting another volume or folder in its place. For example,
// the user renames the volume "db" to "data" in the Compose file, and the database would start empty.

// mountChange pairs claimed data that a service would no longer mount with a volume or folder that it gets instead.
type mountChange struct {
	abandoned *skep.VolumeClaim
	// newSource is the name of the new volume, or the path of the new folder.
	newSource string
	// mayHaveCopy is set if the user may have copied the service's data to newSource.
	mayHaveCopy bool
	// isOlder is set if the service used newSource before it used the abandoned data, and so would return to older data.
	isOlder bool
	// sameTarget is set if newSource is mounted at the path where the abandoned data was.
	sameTarget bool
}

func (e mountChange) newSourceName() string {
	if e.isOlder {
		return "the older data in " + claims.DataName(e.newSource)
	}
	return claims.DataName(e.newSource)
}

// dataOf returns the sources of the local data that svc, which may be nil, has in a slot.
func dataOf(svc *api.Service, slot uint64) []string {
	var sources []string
	for _, m := range claims.Mounts(svc, &api.Task{ServiceId: svc.GetId(), Slot: slot, Spec: svc.GetSpec().GetTask()}) {
		sources = append(sources, m.Source)
	}
	return sources
}

// mountChanges compares the mounts of the written service with the mounts of the old service. For a service that was
// removed and is deployed again, old is nil, and the service's remaining claims take the place of the old mounts.
func (d *dryDeployment) mountChanges(old, written *api.Service) []mountChange {
	var claimed []*skep.VolumeClaim
	for _, c := range d.sim.claimsBefore() {
		if c.Service == store.NameOf(written) && claims.StateOf(c).Places() && !imagevolume.IsProvisional(c.Volume) {
			claimed = append(claimed, c)
		}
	}
	mounts := lookup.MountsOf(written.GetSpec().GetTask())
	var found []mountChange
	for _, c := range claimed {
		before, after := dataOf(old, c.Slot), dataOf(written, c.Slot)
		stillMounted := slices.Contains(after, c.Source) || lookup.MountsSource(mounts, c.Source)
		if stillMounted || d.carriedImageVolumes[c.Volume] || old != nil && !slices.Contains(before, c.Source) {
			continue
		}
		if old != nil && anonymous.IsClaim(c) { // see replacedVolumes
			continue
		}
		for _, source := range d.newSources(old, written, c) {
			usedBefore := slices.ContainsFunc(claimed, func(other *skep.VolumeClaim) bool { return other.Source == source })
			if old == nil && usedBefore && !d.wasSuperseded(c, source) {
				continue
			}
			next := anonymous.MountAt(written.GetSpec().GetTask(), anonymous.ClaimedMount(old.GetSpec(), c).GetTarget())
			found = append(found, mountChange{
				abandoned: c, newSource: source, sameTarget: next.GetSource() == source,
				isOlder: usedBefore, mayHaveCopy: !usedBefore && d.mayHaveData(written, source, c),
			})
		}
	}
	return found
}

// wasSuperseded reports whether the data of c had superseded the given source when the service was removed: the service's
// last mounts included c.Source, but not that source.
func (d *dryDeployment) wasSuperseded(c *skep.VolumeClaim, source string) bool {
	var last []string
	for _, mounted := range mounts.LastSources(d.sim.Before, c) {
		last = append(last, anonymous.SourceInSlot(&api.Mount{Source: mounted}, c.Slot))
	}
	return slices.Contains(last, c.Source) && !slices.Contains(last, source)
}

// newSources returns the volumes and folders that could replace the data of c. That is the mount at the same target if
// that mount is new, and otherwise all new mounts except image volumes.
func (d *dryDeployment) newSources(old, written *api.Service, c *skep.VolumeClaim) []string {
	deployed, mounts := lookup.MountsOf(old.GetSpec().GetTask()), lookup.MountsOf(written.GetSpec().GetTask())
	sources := dataOf(written, c.Slot)
	for _, m := range mounts { // without a policy, a bind mount is no local data
		if !m.Readonly && claims.KindOf(written, m) == claims.Folder && !slices.Contains(sources, m.Source) {
			sources = append(sources, m.Source)
		}
	}
	had := dataOf(old, c.Slot)
	sources = slices.DeleteFunc(sources, func(source string) bool { return slices.Contains(had, source) || lookup.MountsSource(deployed, source) })
	if old == nil {
		return sources
	}
	// An image volume replaces only what was mounted at its own target. If a named volume was mounted there,
	// replacedVolumes reports the loss.
	next := anonymous.MountAt(written.GetSpec().GetTask(), anonymous.ClaimedMount(old.GetSpec(), c).GetTarget())
	if imagevolume.Is(c.Service, next) && !path.IsAbs(c.Volume) && !compose.IsFolderVolume(d.Options.Name, c.Volume) {
		return nil
	}
	var others []string
	for _, source := range sources {
		claim := &skep.VolumeClaim{Service: c.Service, Slot: c.Slot, Source: source}
		if anonymous.Matches(claim, next) {
			return []string{source}
		} else if !anonymous.IsClaim(claim) {
			others = append(others, source)
		}
	}
	return others
}

// mayHaveData reports whether the user can have put the data of c in a volume or folder that is new to svc.
func (d *dryDeployment) mayHaveData(svc *api.Service, source string, c *skep.VolumeClaim) bool {
	if path.IsAbs(source) { // a project moves together with its folders; see emptiedFolders
		return path.IsAbs(c.Volume)
	}
	if compose.IsFolderVolume(d.Options.Name, source) {
		return false
	}
	return d.sim.hasVolume(source) || slices.ContainsFunc(lookup.MountsOf(svc.GetSpec().GetTask()), func(m *api.Mount) bool {
		return m.Source == source && (isExternal(svc, m) || len(m.GetVolumeOptions().GetDriverConfig().GetOptions()) > 0)
	})
}

// abandonedData returns a loss for each volume or folder that a service would give up for a source that cannot contain the
// current data: a new or empty source, or one with older data.
func (d *dryDeployment) abandonedData(declared *skep.StackService, old, written *api.Service) []loss {
	var losses []loss
	for _, e := range d.mountChanges(old, written) {
		c := e.abandoned
		// While the service exists, emptiedFolders compares its folders.
		emptyFolder := old == nil && slices.Contains(declared.EmptyFolders, e.newSource)
		if e.mayHaveCopy && !emptyFolder || slices.ContainsFunc(losses, func(l loss) bool { return l.name == c.Volume }) {
			continue
		}
		losses = append(losses, loss{name: c.Volume, text: fmt.Sprintf("it would start with %s and abandon its data in %s on %s; %s",
			e.newSourceName(), claims.DataName(c.Volume), c.Hostname, d.howToKeepData(e))})
	}
	return losses
}

func (d *dryDeployment) howToKeepData(e mountChange) string {
	c := e.abandoned
	toImageVolume := anonymous.IsClaim(&skep.VolumeClaim{Service: c.Service, Slot: c.Slot, Source: e.newSource})
	toNamedVolume := !toImageVolume && !path.IsAbs(e.newSource) && !compose.IsFolderVolume(d.Options.Name, e.newSource)
	rename := "add 'name: " + c.Volume + "' to the new volume under the top-level key volumes"
	switch {
	case e.isOlder && path.IsAbs(e.newSource) && path.IsAbs(c.Volume):
		return "if you have moved that folder back here, accepting this loses nothing; otherwise deploy the files that mount it"
	case e.isOlder:
		return "the older data lacks what was written since the service left it, even if that was by a rollback: " +
			"to keep the current data, deploy the files that mount it"
	case path.IsAbs(c.Volume):
		return "to keep it, mount that path again"
	case toNamedVolume && e.sameTarget:
		return "to keep it, " + rename
	case toNamedVolume:
		return "to keep it, restore its mount; only if the new volume is meant to have the same data, " + rename
	case compose.IsFolderVolume(d.Options.Name, c.Volume):
		return "to keep it, mount the relative path that it had"
	}
	return "to keep it, mount that volume again"
}

// mountChangeWarnings warns of the mount changes that are no losses: the new source may contain a copy of the data, or a
// rollback returns to older data.
func (d *dryDeployment) mountChangeWarnings(declared *skep.StackService, old, written *api.Service) []string {
	var warnings []string
	for _, e := range d.mountChanges(old, written) {
		if e.isOlder && d.Options.Rollback {
			warnings = append(warnings, fmt.Sprintf("it returns to %s; what it has written since stays in %s on %s",
				e.newSourceName(), claims.DataName(e.abandoned.Volume), e.abandoned.Hostname))
		}
		if e.mayHaveCopy && !slices.Contains(declared.EmptyFolders, e.newSource) {
			warnings = append(warnings, fmt.Sprintf("it uses what is in %s instead of its data in %s on %s",
				claims.DataName(e.newSource), claims.DataName(e.abandoned.Volume), e.abandoned.Hostname))
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// abandonedInnerFolders returns a loss for each nested folder volume that a service would no longer mount. For example,
// ./app and ./app/uploads are two volumes, and the user removes the second mount. Under Compose the uploads would still be
// visible through ./app, but here they would disappear.
func (d *dryDeployment) abandonedInnerFolders(old, written *api.Service) []loss {
	stack, mounts := d.Options.Name, lookup.MountsOf(written.GetSpec().GetTask())
	deployed := lookup.MountsOf(old.GetSpec().GetTask())
	var losses []loss
	for _, c := range d.sim.claimsBefore() {
		outer := slices.IndexFunc(mounts, func(m *api.Mount) bool { return compose.IsInnerFolder(stack, c.Volume, m.Source) })
		if outer < 0 || lookup.MountsSource(mounts, c.Volume) || !claims.StateOf(c).Places() {
			continue
		}
		if lookup.MountsSource(deployed, mounts[outer].Source) && !lookup.MountsSource(deployed, c.Volume) {
			continue // an earlier deploy has already removed the inner mount
		}
		uses := func(other *api.Service) bool {
			return lookup.MountsSource(lookup.MountsOf(other.GetSpec().GetTask()), c.Volume)
		}
		if c.Service == store.NameOf(written) || !slices.ContainsFunc(lookup.ServicesOf(d.sim.Store.Read(), stack), uses) {
			losses = append(losses, loss{name: c.Volume, text: fmt.Sprintf("it would mount %s and abandon the inner folder in %s on %s; "+
				"to keep it, keep the mount of that folder", claims.DataName(mounts[outer].Source), claims.DataName(c.Volume), c.Hostname)})
		}
	}
	return slices.Compact(losses)
}

// lostFolders returns the losses of all checks of a service's mounts and sent files.
func (d *dryDeployment) lostFolders(declared *skep.StackService, old, written *api.Service) []loss {
	return slices.Concat(d.abandonedData(declared, old, written), d.abandonedInnerFolders(old, written),
		d.emptiedFolders(declared, old, written), d.leftInMovedFolders(declared, old, written), d.coveredFiles(old, written))
}

// noteFolders adds the findings about mounts and sent files that are no losses to the changes of their services.
func (d *dryDeployment) noteFolders(created []*skep.VolumeClaim) {
	changes := serviceChanges(d.Changes)
	for _, declared := range d.Services {
		name := declared.Spec.Annotations.Name
		old, _ := d.sim.Before.Services.Named(name)
		if written := d.written[name]; written != nil {
			remark.AddWarnings(changes[name], remark.Folder, slices.Concat(
				d.mountChangeWarnings(declared, old, written), d.sentFileWarnings(old, written), d.layoutWarnings(name, created),
				d.hiddenImageFiles(declared, written))...)
		}
	}
}
