package plan

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/data/mounts"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file protects what a service or a job has written to a provisional volume. For example, the build fills the volume
// at /app/public, and the application stores uploads there. The next build gets a new volume, without the uploads.

// endingProvisional returns the provisional volumes with data that the new version of a service no longer mounts. It
// considers the volumes that the service has now, or had when it was removed, and skips paths that are marked as code.
func (s *simulation) endingProvisional(written *api.Service) (found []endingVolume) {
	name, spec := store.NameOf(written), written.GetSpec()
	for _, m := range s.lastMounts(written) {
		isKept := anonymous.MountAt(spec.GetTask(), m.Target).GetSource() == m.Source
		if isKept || !claims.IsProvisional(m) || claims.IsCode(s.Before, name, m) {
			continue
		}
		add := func(volume string, n *api.Node, slot uint64) {
			standIn := &api.Task{Slot: slot, Spec: spec.Task}
			found = append(found, endingVolume{name: volume, target: path.Clean(m.Target), node: n, slot: slot, hasWrites: true, task: standIn})
		}
		for _, c := range s.claimsBefore() {
			slot, isMounted := imagevolume.SlotOf(m, c.Volume)
			if !isMounted || c.Service != name {
				continue
			}
			if data := s.index().CopyOf(s.Before, c); data.Node != nil && data.State.Places() && !s.index().Gone(data) {
				add(c.Volume, data.Node, slot)
			}
		}
		for _, n := range s.index().NodesWithInventory(s.Before) {
			for _, v := range s.index().Inventory(n.GetId()).GetReport().GetVolumes() {
				slot, isMounted := imagevolume.SlotOf(m, v.Name)
				if isMounted && s.hasUnclaimedWrites(spec, n, v.Name) {
					add(v.Name, n, slot)
				}
			}
		}
	}
	return found
}

// hasUnclaimedWrites reports whether a provisional volume on n may contain data although it has no claim. Either the
// volume belongs to a global service and was written to, or a swarmd up to 0.13.0 has reported writes, which may be
// only caches and so lead to no claim.
func (s *simulation) hasUnclaimedWrites(spec *api.ServiceSpec, n *api.Node, volume string) bool {
	if model.IsGlobal(spec) && s.index().IsWritten(n.GetId(), volume) {
		return true
	}
	return s.index().HasUncheckedWrites(n.GetId(), volume) && !s.index().HasClaim(s.Before, volume)
}

// lastMounts returns the mounts that a service has before the deploy. For a service that was removed and is deployed
// again, it returns the former image volumes at whose paths the new spec has a mount. leftImageVolumes checks the former
// image volumes at other paths.
func (s *simulation) lastMounts(written *api.Service) (last []*api.Mount) {
	if old, isDeployed := s.Before.Services.Named(store.NameOf(written)); isDeployed {
		return lookup.MountsOf(old.Spec.GetTask())
	}
	for _, source := range mounts.SourcesBeforeRemoval(s.Before, written.GetSpec()) {
		if next := mountInPlaceOf(written.GetSpec(), source); next != nil {
			last = append(last, &api.Mount{Type: api.Mount_VOLUME, Source: source, Target: next.Target})
		}
	}
	return last
}

// lostProvisionalData returns a loss for each path at which a service would start without the files that it has added or
// changed in a provisional volume.
//
// If the user accepts the loss for a path that the build fills, package apply permanently marks the path as code. Later
// builds then replace the files there without asking, and obsoleteVolumes deletes the old volumes, including the service's
// writes.
func (d *dryDeployment) lostProvisionalData(declared *skep.StackService, written *api.Service) (losses []loss) {
	if written == nil {
		return nil
	}
	for _, v := range d.sim.endingProvisional(written) {
		name, cause := v.lossName(written), d.whyProvisionalEnds(declared, written, v)
		if cause == "" || slices.ContainsFunc(losses, func(l loss) bool { return l.name == name }) {
			continue
		}
		losses = append(losses, loss{name, fmt.Sprintf("it would start without the files that it has added or changed in %.200s, "+
			"which are in volume %s on %s, because %s", v.target, v.name, state.NodeName(v.node), cause)})
	}
	return losses
}

// hiddenByRollback returns a warning for each provisional volume with data that a rollback or an undo takes from a
// service. This is no reason for a refusal, because a rollback must be able to end an outage. notesToEnforce has the check
// of data that does refuse a rollback.
func (s *simulation) hiddenByRollback(written *api.Service) (warnings []string) {
	if written == nil {
		return nil
	}
	for _, v := range s.endingProvisional(written) {
		warnings = append(warnings, fmt.Sprintf("it starts without the files that it has added or changed in %.200s, which stay in "+
			"volume %s on %s and are no longer backed up; to get them back, copy them from that volume, or deploy the later version again",
			v.target, v.name, state.NodeName(v.node)))
	}
	return warnings
}

// whyProvisionalEnds says why the new version of a service does not get the files of v, and after a semicolon how to keep
// them. It returns "" if there is no loss.
func (d *dryDeployment) whyProvisionalEnds(declared *skep.StackService, written *api.Service, v endingVolume) string {
	name := store.NameOf(written)
	next := anonymous.MountAt(written.Spec.Task, v.target)
	isNamed := anonymous.MountAt(declared.Spec.Task, v.target).GetSource() != ""
	isUnbuilt := strings.HasSuffix(written.Spec.Task.GetContainer().GetImage(), state.UnbuiltTag)
	howToKeep := "; to keep them, " + anonymous.HowToMount(declared.Spec, v.target)
	if imagevolume.IsBuilt(next.GetSource()) && imagevolume.IsBuilt(v.name) {
		howToKeep += ", and the path no longer follows the build; accepting the loss instead marks the path as code for good"
	}
	const renewed = "it is renewed; to keep them, leave out -V"
	switch {
	case next.GetType() == api.Mount_TMPFS:
		return ""
	case d.RenewalOf(name) != "" && isNamed:
		return renewed
	case isNamed:
		return d.whyUncarried(written, v)
	case isUnbuilt && next.GetSource() == "":
		return "" // the build decides
	case next.GetSource() == "" && d.FactsOf(name).GetImage() == nil:
		return "its image cannot be read; to keep them, deploy again once the image is available"
	case next.GetSource() == "":
		return "it gets no lasting volume there" + howToKeep
	case imagevolume.Fingerprint(next.Source) != imagevolume.Fingerprint(v.name):
		return "its build has changed the files there" + howToKeep
	case d.RenewalOf(name) != "":
		return renewed
	}
	return "it gets another volume there" + howToKeep
}

// whyUncarried returns "" if the named volume in the place of v gets its files.
func (d *dryDeployment) whyUncarried(written *api.Service, v endingVolume) string {
	for _, left := range d.uncarried[store.NameOf(written)] {
		if left.isSame(v) {
			return left.explain(written.Spec)
		}
	}
	return ""
}
