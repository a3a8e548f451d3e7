package plan

import (
	"context"
	"fmt"
	"path"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/project/compose"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/version"
	"skep/model"
	"skep/store"
)

// This file decides which empty named volumes get the files of the image volumes that they replace. For example, the user
// has mounted "db:/var/lib/postgresql/data", but Postgres 18 writes to an image volume at /var/lib/postgresql. The user
// corrects the path. An image volume that is not carried is a loss: see replacedVolumes and leftImageVolumes.

// imageCarriesSince is the first release whose rollbacks keep the named volume in the place of the image volume.
const imageCarriesSince version.Release = 14

// findImageCarries returns the carries of image volumes with data, and notes them in the plan. It fills d.carriedImageVolumes
// and d.filledVolumes.
func (s *Planner) findImageCarries(ctx context.Context, d *dryDeployment, p *Prediction) (carries []carry) {
	if d.Options.Rollback || featuregate.RecordedRelease(d.sim.Before) < imageCarriesSince {
		return nil
	}
	changes := serviceChanges(d.Changes)
	for _, declared := range d.Services {
		name := declared.Spec.Annotations.Name
		written := d.written[name]
		if d.RenewalOf(name) != "" || !state.IsProject(written.GetSpec()) || !claims.HasOneReplica(written) {
			continue
		}
		for _, last := range d.sim.lastMounts(written) {
			c, isPossible := d.imageCarry(declared, written, last)
			isTaken := isPossible && slices.ContainsFunc(carries, func(other carry) bool { return other.request.To == c.request.To })
			if !isPossible || isTaken {
				continue
			}
			if s.wouldMixFiles(ctx, d, c) {
				d.filledVolumes[c.name] = c.request.To
				continue
			}
			carries = append(carries, c)
			d.carriedImageVolumes[c.name] = true
			remark.Add(changes[name], imageCarryNote(c, backupsAreOn(p)))
		}
	}
	return carries
}

func imageCarryNote(c carry, hasBackups bool) remark.Remark {
	note := remark.Remark{
		Code: remark.UnnamedData, Severity: remark.Note,
		Text: fmt.Sprintf("volume %s gets the files of its image volume %s on %s", c.request.To, c.name, state.NodeName(c.node)),
		Next: "if this deploy fails before it updates the service, deploy again at once, because the service cannot restart until then",
	}
	if hasBackups {
		note.Next += "; the existing backups have them under the old name, so run 'swarmctl backup run' afterwards"
	}
	return note
}

// imageCarry returns the carry from the mount last to the named volume that takes its path, if that is possible as far as
// the store can tell. A user who accepts the loss of the image volume starts without its files.
func (d *dryDeployment) imageCarry(declared *skep.StackService, written *api.Service, last *api.Mount) (_ carry, isPossible bool) {
	name, named := store.NameOf(written), anonymous.MountAt(declared.Spec.Task, last.Target)
	if !imagevolume.HasData(name, last) || !d.canReceiveFiles(name, named) {
		return carry{}, false
	}
	held := d.sim.claimsTo(name, last)
	if len(held) != 1 || held[0].Slot != 1 {
		return carry{}, false
	}
	from := d.sim.index().CopyOf(d.sim.Before, held[0])
	volume := from.Claim.Volume
	isThere := d.sim.index().Volume(from.NodeID(), volume) != nil && !from.State.Contradicted()
	staysInUse := anonymous.ClaimedMount(written.Spec, from.Claim) != nil
	if !isThere || staysInUse || slices.Contains(d.Options.AcceptedLosses, volume) {
		return carry{}, false
	}
	standIn := &api.Task{Slot: 1, Spec: written.Spec.Task}
	v := endingVolume{name: volume, target: path.Clean(last.Target), node: from.Node, slot: 1, hasWrites: true, task: standIn}
	if !d.sim.mayRunOn(v, written) || !d.sim.isOnlyFor(name, from.Node, volume) || !d.sim.isOnlyFor(name, from.Node, named.Source) {
		return carry{}, false
	}
	request := &skep.VolumeCarry{From: volume, To: named.Source, Labels: named.GetVolumeOptions().GetLabels()}
	return carry{endingVolume: v, request: request, service: written, named: named}, true
}

// canReceiveFiles reports whether m, which may be nil, is a plain named volume to which a service can write.
func (d *dryDeployment) canReceiveFiles(service string, m *api.Mount) bool {
	if !claims.IsLocalVolume(m) || m.Readonly || !isPlainVolume(m, m.Source) {
		return false
	}
	return !imagevolume.Is(service, m) && !compose.IsFolderVolume(d.Options.Name, m.Source)
}

// isOnlyFor reports whether no other service has a volume, and the copy that counts, if there is one, is on n.
func (s *simulation) isOnlyFor(service string, n *api.Node, volume string) bool {
	for other := range s.Before.Services.All() {
		if store.NameOf(other) != service && !model.Job(other.Spec) && lookup.MountsSource(lookup.MountsOf(other.Spec.Task), volume) {
			return false // its running tasks would not see the files
		}
	}
	isClaimed := false
	for _, c := range s.claimsBefore() {
		if c.Volume != volume || !claims.StateOf(c).Places() {
			continue
		}
		if claimed := s.index().CopyOf(s.Before, c); claimed.NodeID() != n.GetId() || claimed.State.Contradicted() {
			return false
		}
		isClaimed = true
	}
	for other := range s.Before.Nodes.All() {
		if !isClaimed && other.GetId() != n.GetId() && s.index().Volume(other.GetId(), volume) != nil {
			return false
		}
	}
	return true
}

// wouldMixFiles reports whether the node finds files in the named volume of c. If it cannot tell, the deploy finds out,
// because the node replaces only an empty directory.
func (s *Planner) wouldMixFiles(ctx context.Context, d *dryDeployment, c carry) bool {
	mayBeRepeated := d.sim.index().Volume(c.node.GetId(), c.name).GetUnreadable() // an earlier deploy has moved the files
	if mayBeRepeated || s.AskNode == nil {
		return false
	}
	report, _ := s.AskNode(ctx, c.node.GetId(), &skep.NodeTakeInventory{Files: []*skep.VolumeFile{{Volume: c.request.To, Path: "."}}})
	return slices.ContainsFunc(report.GetFiles(), (*skep.VolumeFile).GetHasContent)
}

// predatesImageCarries reports whether the swarmd of n is known to refuse the carry of an image volume with data.
func predatesImageCarries(s *store.Snapshot, n *api.Node) bool {
	running := pair.MachineOf(s.Nodes.Get, n).Swarmd.GetDescription().GetEngine().GetEngineVersion()
	return running != "" && version.ReleaseOf(running) < imageCarriesSince
}

// emptiedVolumeWarnings names the image volumes of svc, which may be nil, whose files an earlier deploy has moved. No task
// can start with such a volume.
func (s *simulation) emptiedVolumeWarnings(svc *api.Service) (warnings []string) {
	for _, m := range lookup.MountsOf(svc.GetSpec().GetTask()) {
		if !imagevolume.HasData(store.NameOf(svc), m) {
			continue
		}
		volume := anonymous.SourceInSlot(m, 1)
		for _, n := range s.index().NodesWithInventory(s.Before) {
			if s.seemsEmptied(n, volume) {
				warnings = append(warnings, fmt.Sprintf("no new task can start with image volume %s on %s, which is unreadable, as it is "+
					"once a named volume has got its files; mount that volume at %.200s again, or restore a backup, "+
					"or deploy this service with -V to start empty", volume, state.NodeName(n), m.Target))
			}
		}
	}
	return warnings
}

// seemsEmptied reports whether n cannot read a volume, although it can read others.
func (s *simulation) seemsEmptied(n *api.Node, volume string) bool {
	isReadable := func(v *skep.ReportedVolume) bool { return !v.Unreadable && !v.Defined }
	all := s.index().Inventory(n.GetId()).GetReport().GetVolumes()
	return s.index().Volume(n.GetId(), volume).GetUnreadable() && slices.ContainsFunc(all, isReadable)
}
