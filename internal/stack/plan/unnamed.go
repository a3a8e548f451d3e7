package plan

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/project/compose"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// This file protects the data at the paths for which the Compose files name no volume: anonymous volumes and image
// volumes.

// replacedTasks returns the running tasks of the old service that the deploy replaces. old may be nil.
func (s *simulation) replacedTasks(old *api.Service) []*api.Task {
	after := s.Store.Read()
	tasks := slices.DeleteFunc(lookup.RunningTasks(s.Before, old), func(t *api.Task) bool {
		now, exists := after.Tasks.Get(t.Id)
		return !exists || model.Wanted(now.GetDesiredState()) || now.GetDesiredState() == api.TaskState_REMOVE
	})
	slices.SortFunc(tasks, bySlot)
	return tasks
}

// lostAnonymousData returns a loss for each anonymous volume with data that a named volume, an image volume or a folder
// would replace without getting the data. For example, the user mounts an empty folder at /var/lib/mysql, where the
// running task has its database.
//
// For a project, only a volume that cannot be carried is a loss. For a stack file, the user must copy the files. It is
// also a loss if a new image volume replaces a volume that the node has not measured. Jobs and services that "up -V"
// renews are exempt. If the replacement is another anonymous volume, anonymousWarnings only warns.
func (d *dryDeployment) lostAnonymousData(old, written *api.Service) []loss {
	if model.Job(written.GetSpec()) || d.RenewalOf(store.NameOf(written)) != "" {
		return nil
	}
	var losses []loss
	for _, t := range d.sim.replacedTasks(old) {
		volumes, complete := anonymous.VolumesOf(d.sim.Before, d.sim.index(), t)
		for _, m := range lookup.MountsOf(written.GetSpec().GetTask()) {
			if m.Source == "" || imagevolume.IsDisposable(m.Source) {
				continue
			}
			name := store.NameOf(old) + ":" + path.Clean(m.Target)
			i := slices.IndexFunc(volumes, func(v anonymous.Volume) bool { return v.Target == path.Clean(m.Target) })
			isNewImageVolume := imagevolume.Is(store.NameOf(old), m) && anonymous.MountAt(t.Spec, m.Target).GetSource() == ""
			if i >= 0 && volumes[i].IsBuilt() {
				continue // see lostProvisionalData
			}
			unmeasured := i < 0 && !complete || i >= 0 && volumes[i].Directory == ""
			switch {
			case unmeasured && isNewImageVolume:
				losses = append(losses, loss{name, d.sim.unmeasuredText(old, t, m)})
			case i < 0:
				continue
			case state.IsProject(written.Spec):
				losses = append(losses, d.lossOfUncarried(written, volumes[i])...)
			case volumes[i].HasData && !d.sim.seemsCopied(volumes[i], m):
				losses = append(losses, loss{name, d.sim.anonymousText(old, volumes[i], m)})
			}
		}
	}
	return losses
}

// lossOfUncarried returns a loss if a project's task has written to v, and the files cannot be carried.
func (d *dryDeployment) lossOfUncarried(written *api.Service, v anonymous.Volume) []loss {
	for _, left := range d.uncarried[store.NameOf(written)] {
		if left.name == v.Source && left.node.GetId() == v.Node.GetId() && left.hasWrites {
			text := fmt.Sprintf("%s would start without the data in its anonymous volume at %.200s, because %s",
				slotName(written, v.Task), v.Target, left.explain(written.Spec))
			return []loss{{left.lossName(written), text}}
		}
	}
	return nil
}

// seemsCopied reports whether the user seems to have followed the advice to pause the container and copy v to the source
// of m. It checks no files: only that the container is paused and, if m is a volume, that the volume exists on the node.
func (s *simulation) seemsCopied(v anonymous.Volume, m *api.Mount) bool {
	exists := m.Type != api.Mount_VOLUME || s.nodeHasVolume(v, m)
	return exists && v.Container.State == skep.TaskContainer_PAUSED
}

// nodeHasVolume reports whether the node of v has the volume that m would give its task.
func (s *simulation) nodeHasVolume(v anonymous.Volume, m *api.Mount) bool {
	return s.index().Volume(v.Node.GetId(), v.Expand(m.Source)) != nil
}

func (s *simulation) anonymousText(old *api.Service, v anonymous.Volume, m *api.Mount) string {
	source := v.Expand(m.Source)
	step := v.HowToCopy(source)
	isElsewhere := m.Type != api.Mount_BIND && (m.Type != api.Mount_VOLUME || m.GetVolumeOptions().GetDriverConfig() != nil)
	if s.nodeHasVolume(v, m) || isElsewhere || m.GetVolumeOptions().GetSubpath() != "" { // a copy must not mix two sets of files
		step = fmt.Sprintf("run 'docker pause %s' on %s, give the volume there the content of %s",
			v.Container.Name, state.NodeName(v.Node), v.Directory)
	}
	return fmt.Sprintf("%s has data in an anonymous volume at %.200s, and its next task would start with %s instead; "+
		"to keep the data, %s, then deploy again", slotName(old, v.Task), v.Target, claims.DataName(source), step)
}

func (s *simulation) unmeasuredText(old *api.Service, t *api.Task, m *api.Mount) string {
	n, _ := s.Before.Nodes.Get(t.NodeId)
	return fmt.Sprintf("%s may have data in an anonymous volume at %.200s, and its next task would start with a new volume instead; "+
		"node %s does not report that: to keep the data, run this release of swarmd with --engine there",
		slotName(old, t), m.Target, state.NodeName(n))
}

// anonymousWarnings names the data of replaced tasks whose successors get another anonymous volume, or the files of a new build.
func (s *simulation) anonymousWarnings(old, written *api.Service) []string {
	if written == nil || model.Job(written.GetSpec()) {
		return nil
	}
	var warnings []string
	for _, t := range s.replacedTasks(old) {
		volumes, _ := anonymous.VolumesOf(s.Before, s.index(), t)
		for _, v := range volumes {
			m := anonymous.MountAt(written.GetSpec().GetTask(), v.Target)
			getsNewBuild := imagevolume.IsBuilt(m.GetSource()) && !anonymous.SameImage(t.Spec, written.Spec.Task)
			getsOtherVolume := m == nil || anonymous.IsMount(m) || getsNewBuild
			if v.HasData && !v.IsBuilt() && getsOtherVolume {
				warnings = append(warnings, fmt.Sprintf("its new tasks start without what the old ones wrote to the anonymous volume "+
					"at %.200s; until then, 'swarmctl cluster health' says how to keep it", v.Target))
			}
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// replacedVolumes returns the losses of a deployed service that stops mounting a claimed volume, where the old or the new
// volume is an image volume. For example, the user removes "db:/var/lib/mysql", and an empty image volume would take its
// place.
//
// It is a loss if an image volume replaces a named volume, or if the service gives up an image volume whose files are not
// carried. If "up -V" replaces one image volume with another, it is a loss only if the old volume is in the backup plan.
// A tmpfs at the path is deliberate, and no loss. abandonedData checks folder volumes.
func (d *dryDeployment) replacedVolumes(old, written *api.Service) []loss {
	name, spec := store.NameOf(written), written.GetSpec()
	isImageVolume := func(m *api.Mount) bool { return imagevolume.Is(name, m) }
	mounts := slices.Concat(lookup.MountsOf(old.GetSpec().GetTask()), lookup.MountsOf(spec.GetTask()))
	if old == nil || written == nil || !slices.ContainsFunc(mounts, isImageVolume) {
		return nil
	}
	stack := spec.GetAnnotations().GetLabels()[model.StackLabel]
	var losses []loss
	for _, c := range claims.List(d.sim.Before) {
		m := anonymous.ClaimedMount(old.Spec, c)
		isGivenUp := claims.IsLocalVolume(m) && anonymous.ClaimedMount(spec, c) == nil && claims.StateOf(c).Places()
		if !isGivenUp || d.carriedImageVolumes[c.Volume] {
			continue
		}
		var cause string
		switch next := anonymous.MountAt(spec.GetTask(), m.Target); {
		case next.GetType() == api.Mount_TMPFS, compose.IsFolderVolume(stack, m.Source):
			continue
		case isImageVolume(next) && isImageVolume(m):
			if !d.sim.isInBackupPlan(c) {
				continue
			}
			cause = "it is renewed; to keep that data in use and in the backups, leave out -V, or name only the other services"
		case isImageVolume(next):
			cause = "the files no longer mount it; to keep the data, mount it again"
		case !isImageVolume(m):
			continue
		case d.filledVolumes[c.Volume] != "":
			cause = fmt.Sprintf("volume %s has other files already; to keep the data, mount a volume with a new name there",
				d.filledVolumes[c.Volume])
		case next.GetSource() != "":
			cause = fmt.Sprintf(`the files mount something else there; to keep the data, remove that mount, `+
				`or mount a volume with 'name: "%s"'`, m.Source)
		default:
			cause = "nothing declares that volume any more; to keep the data, " + anonymous.HowToMount(spec, m.Target)
		}
		losses = append(losses, loss{c.Volume, fmt.Sprintf("%s would start without %s, which has its data in %.200s, because %s",
			claims.SlotName(c), claims.DataName(c.Volume), m.Target, cause)})
	}
	return losses
}

// isInBackupPlan reports whether a backup plan exists, and includes the data of c or a dump of that data. Unlike
// backupsAreOn, it also counts a suspended plan.
func (s *simulation) isInBackupPlan(c *skep.VolumeClaim) bool {
	if _, isOn := collection.BackupPlans().Get(s.Before, state.BackupPlanKind); !isOn {
		return false
	}
	return slices.ContainsFunc(coverage.Items(s.Before), func(i *coverage.Item) bool { return i.Has(c) && !i.Off && !i.Excluded })
}

// unmountedVolumeWarnings names the image volumes that a service has had, and lacks although its image declares them.
// A deploy with release 0.4.0 has that result. svc may be nil.
func (s *simulation) unmountedVolumeWarnings(svc *api.Service, facts *skep.MountFacts) []string {
	var warnings []string
	for _, target := range facts.GetImage().GetPaths() {
		if m := anonymous.MountAt(svc.GetSpec().GetTask(), target); svc == nil || m != nil && !anonymous.IsMount(m) {
			continue
		}
		for _, c := range claims.List(s.Before) {
			if anonymous.Matches(c, imagevolume.Mount(svc.Spec, target)) && claims.StateOf(c).Places() {
				warnings = append(warnings, fmt.Sprintf("it runs without %s, which has earlier data of %.200s; to use that, %s",
					claims.DataName(c.Volume), target, anonymous.HowToMount(svc.Spec, target)))
			}
		}
	}
	return warnings
}

// renamedServiceWarnings warns that a new service may be a renamed service, which has left its data behind: the name of an
// image volume contains the service's name. It looks for an image volume at the same path that belongs to a service which
// the stack's files no longer declare. declared contains the services of those files, by name. svc may be nil.
func (s *simulation) renamedServiceWarnings(svc *api.Service, declared map[string]*api.Service) []string {
	stack := svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel]
	var warnings []string
	for _, m := range lookup.MountsOf(svc.GetSpec().GetTask()) {
		if !imagevolume.Is(store.NameOf(svc), m) {
			continue
		}
		for _, c := range claims.List(s.Before) {
			source := imagevolume.Source(c.Service, m.Target)
			leftTheFiles := strings.HasPrefix(c.Service, stack+"_") && declared[c.Service] == nil
			if leftTheFiles && c.Slot == 1 && anonymous.Matches(c, &api.Mount{Source: source}) && claims.StateOf(c).Places() {
				warnings = append(warnings, fmt.Sprintf(`it starts without %s, which has the data of %s in %.200s; `+
					`if that service was renamed, mount a volume with 'name: "%s"' there`, claims.DataName(c.Volume), c.Service, m.Target, source))
			}
		}
	}
	return warnings
}

// mayHaveUnnamedData reports whether the tasks of a service can have an anonymous volume.
func mayHaveUnnamedData(service *skep.StackService) bool {
	return len(service.GetMountFacts().GetImage().GetPaths()) > 0 ||
		slices.ContainsFunc(lookup.MountsOf(service.GetSpec().GetTask()), anonymous.IsMount)
}
