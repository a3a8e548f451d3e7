package plan

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/project/compose"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/model/swarmname"
	"skep/store"
)

// This file protects the folders and anonymous volumes in which a project has kept its data under Docker Compose.

// composeFolderNotes refuses a service that would get a new, empty folder volume although a node has data in the project's
// folder from Compose. For example, Compose kept a database in ./data on the server, and the user now deploys from a
// laptop. If the folder matches but its Compose project has another name, the note is only a warning.
func (s *simulation) composeFolderNotes(svc *api.Service) []volumeNote {
	if !state.IsProject(svc.GetSpec()) {
		return nil
	}
	old, _ := s.Before.Services.Named(store.NameOf(svc))
	stack := svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel]
	var notes []volumeNote
	for _, m := range lookup.MountsOf(svc.GetSpec().GetTask()) {
		if lookup.MountsSource(lookup.MountsOf(old.GetSpec().GetTask()), m.Source) {
			continue
		}
		startsEmpty := compose.IsFolderVolume(stack, m.Source) && !s.hasVolume(m.Source)
		if !startsEmpty {
			continue
		}
		for n := range s.Before.Nodes.All() {
			for _, f := range s.index().Inventory(n.GetId()).GetReport().GetComposeFolders() {
				if anonymous.IsVolumeDirectory(f.Path) {
					continue
				}
				relative, _ := filepath.Rel(f.ProjectPath, f.Path) // both are absolute
				sameMount := store.NameOf(svc) == swarmname.OfService(stack, f.Service) && m.Target == f.Target
				switch samePath := compose.OverlapsFolder(stack, m.Source, relative); {
				case claims.ComesFrom(svc, f.Project) && (sameMount || samePath):
					notes = append(notes, volumeNote{text: startsWithout(m, f, n) + "; " + howToKeep(stack, f, n), refuses: true})
				case sameMount && samePath: // the two machines may name the project's folder differently
					notes = append(notes, volumeNote{text: startsWithout(m, f, n) + "; if that is this project, give the stack its name"})
				}
			}
		}
	}
	return slices.Compact(notes)
}

// composeVolumes returns the anonymous volumes that a new service has had under Docker Compose.
func (s *simulation) composeVolumes(written *api.Service) (found []endingVolume) {
	for _, n := range slices.SortedFunc(s.Before.Nodes.All(), func(a, b *api.Node) int { return cmp.Compare(a.Id, b.Id) }) {
		report := s.index().Inventory(n.GetId()).GetReport()
		replicas := map[string]uint64{} // by target
		for _, f := range slices.Concat(report.GetComposeFolders(), report.GetSmallComposeVolumes()) {
			isOwn := claims.ComesFrom(written, f.Project) && claims.HasKey(written, f.Service)
			if !isOwn || !anonymous.IsVolumeDirectory(f.Path) {
				continue
			}
			isDisposable := claims.Temporary(f.Target) || imagevolume.IsCache(f.Target)
			if isDisposable && model.Job(written.Spec) {
				continue
			}
			replicas[f.Target]++
			found = append(found, endingVolume{
				name: filepath.Base(filepath.Dir(f.Path)), target: f.Target, node: n, slot: replicas[f.Target], hasWrites: !f.Unwritten,
				project: f.Project,
			})
		}
	}
	return found
}

// lostComposeVolumes returns a loss for each anonymous volume from Compose that was written to, and whose files a new
// service does not get. If the reason is that the new volume exists already, there is no loss: unusedComposeVolumeWarnings
// warns instead.
func (d *dryDeployment) lostComposeVolumes(written *api.Service) (losses []loss) {
	for _, v := range d.uncarried[store.NameOf(written)] {
		if v.project == "" || !v.hasWrites || v.obstacle == exists {
			continue
		}
		text := fmt.Sprintf("it would start without the data that the Compose project %s has in an anonymous volume at %.200s on %s, because %s",
			v.project, v.target, state.NodeName(v.node), v.explain(written.Spec))
		losses = append(losses, loss{v.lossName(written), text})
	}
	return losses
}

// hasVolume reports whether a node has the volume, or a service has claimed it.
func (s *simulation) hasVolume(name string) bool {
	for n := range s.Before.Nodes.All() {
		if s.index().Volume(n.GetId(), name) != nil {
			return true
		}
	}
	return s.isClaimed(name)
}

// claimsBefore returns the claims and records from which the simulation has started. The caller must not modify them.
func (s *simulation) claimsBefore() []*skep.VolumeClaim {
	if s.listed == nil {
		s.listed = append([]*skep.VolumeClaim{}, claims.List(s.Before)...)
	}
	return s.listed
}

func startsWithout(m *api.Mount, f *skep.ComposeFolder, n *api.Node) string {
	return fmt.Sprintf("it would start with the new volume %s, without the data that the Compose project %.200s has in %.200s on %s",
		m.Source, f.Project, f.Path, state.NodeName(n))
}

func howToKeep(stack string, f *skep.ComposeFolder, n *api.Node) string {
	gone := ""
	if model.NodeLost(n) {
		gone = "; the node is down, and if it is gone for good, remove it from the swarm"
	}
	return fmt.Sprintf("on that node, run 'cd %s && docker compose -p %s down'; then, to keep the data, %s; to start without it, rename that folder instead%s",
		escape.Argument(f.ProjectPath), f.Project, howToUseFolder(stack, n), gone)
}

// howToUseFolder returns advice on how to make the project use its existing folder on n. On a manager, the user deploys
// once from that folder. On a worker, the user mounts the absolute path and adds a constraint.
func howToUseFolder(stack string, n *api.Node) string {
	if pair.Role(n) != api.NodeRole_MANAGER {
		return "mount the folder by its absolute path and add the constraint node.hostname==" + n.GetDescription().GetHostname()
	}
	return "run 'swarmctl -p " + stack + " up' there once, after which any machine can deploy"
}
