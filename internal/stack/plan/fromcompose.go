package plan

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/compose"
	"skep/internal/stack/object"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/text/escape"
	"skep/internal/volumes/claims"
	"skep/internal/volumes/imagevolume"
	"skep/internal/volumes/unnamed"
	"skep/model"
	"skep/model/swarmname"
	"skep/store"
)

// This file protects the folders and anonymous volumes in which a project has kept its data under Docker Compose.

// composeFolderNotes compares the mounts that are new to svc with the folders that the nodes report.
func (s *simulation) composeFolderNotes(svc *api.Service) []volumeNote {
	if !state.FromCompose(svc.GetSpec()) {
		return nil
	}
	old, _ := s.Before.Services.Named(store.NameOf(svc))
	stack := svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel]
	var notes []volumeNote
	for _, m := range object.MountsOf(svc.GetSpec().GetTask()) {
		if object.MountsSource(object.MountsOf(old.GetSpec().GetTask()), m.Source) {
			continue
		}
		if startsEmpty := compose.IsFolderVolume(stack, m.Source) && !s.hasVolume(m.Source); !startsEmpty {
			continue
		}
		for n := range s.Before.Nodes.All() {
			for _, f := range s.index().Inventory(n.GetId()).GetReport().GetComposeFolders() {
				if unnamed.IsAnonymousDirectory(f.Path) {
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

// leftVolume is an anonymous volume of Docker Compose that a new service starts without.
type leftVolume struct {
	*skep.ComposeFolder
	// small is set if it has too little data to refuse a deploy.
	small        bool
	node, remedy string
}

// leftComposeVolumes returns the anonymous volumes that a new service has had under Docker Compose, and would not get.
func (s *simulation) leftComposeVolumes(old, written *api.Service) (left []leftVolume) {
	if old != nil || written == nil || model.Job(written.Spec) {
		return nil
	}
	name, stack := store.NameOf(written), written.Spec.GetAnnotations().GetLabels()[model.StackLabel]
	for n := range s.Before.Nodes.All() {
		report := s.index().Inventory(n.GetId()).GetReport()
		replicas := map[string]uint64{} // by target
		for i, f := range slices.Concat(report.GetComposeFolders(), report.GetSmallComposeVolumes()) {
			isOwn := claims.ComesFrom(written, f.Project) && name == swarmname.OfService(stack, f.Service)
			if !isOwn || !unnamed.IsAnonymousDirectory(f.Path) {
				continue
			}
			replicas[f.Target]++
			if remedy := s.howToKeepVolume(written.Spec, f, replicas[f.Target]); remedy != "" {
				left = append(left, leftVolume{f, i >= len(report.GetComposeFolders()), state.NodeName(n), remedy})
			}
		}
	}
	slices.SortStableFunc(left, func(a, b leftVolume) int {
		return cmp.Or(strings.Compare(a.Target, b.Target), strings.Compare(a.node, b.node))
	})
	return left
}

// lostComposeVolumes returns a loss for each anonymous volume in which a new service has kept data under Docker Compose.
func (s *simulation) lostComposeVolumes(old, written *api.Service) (losses []loss) {
	for _, v := range s.leftComposeVolumes(old, written) {
		if v.small {
			continue
		}
		text := fmt.Sprintf("it would start without the data that the Compose project %s has in an anonymous volume at %.200s on %s; "+
			"to keep the data, %s, then deploy again", v.Project, v.Target, v.node, v.remedy)
		losses = append(losses, loss{store.NameOf(written) + ":" + v.Target, text})
	}
	return losses
}

// noteSmallComposeVolumes names the anonymous volumes of Docker Compose that have too little data for a loss.
func (s *simulation) noteSmallComposeVolumes(c *skep.StackChange, old, written *api.Service) {
	for _, v := range s.leftComposeVolumes(old, written) {
		imageKeepsData := imagevolume.Is(store.NameOf(written), unnamed.MountAt(written.Spec.GetTask(), v.Target))
		switch {
		case !v.small:
		case !v.Unwritten:
			remark.Add(c, remark.Remark{
				Code: remark.UnnamedData,
				Text: fmt.Sprintf("it starts without the data, less than %d KiB, that the Compose project %s has in the anonymous volume %s at %.200s on %s",
					unnamed.SubstantialBytes>>10, v.Project, filepath.Base(filepath.Dir(v.Path)), v.Target, v.node),
				Next: "to keep the data, " + v.remedy + " before the deploy" + lateRemedy(written, v),
			})
		case v.Writer != "" && imageKeepsData:
			remark.Add(c, remark.Remark{
				Code: remark.UnnamedData, Severity: remark.Note,
				Text: fmt.Sprintf("container %s has not written to its anonymous volume at %.200s on %s yet, but may do so when it "+
					"stops, as Redis does", v.Writer, v.Target, v.node),
				Next: "to keep that data, " + v.remedy + " before the deploy",
			})
		}
	}
}

// lateRemedy returns the clause that says how to get the data of v once the service runs, because a deploy prints its
// warnings and goes on. It returns "" unless the service has one task, with a whole local volume at that path.
func lateRemedy(svc *api.Service, v leftVolume) string {
	m := unnamed.MountAt(svc.Spec.GetTask(), v.Target)
	if m == nil || unnamed.IsAnonymous(m) || !claims.IsLocalVolume(m) || m.GetVolumeOptions().GetSubpath() != "" {
		return ""
	}
	volume := unnamed.SourceInSlot(m, 1)
	if strings.Contains(volume, "{{") || svc.Spec.GetReplicated().GetReplicas() > 1 {
		return ""
	}
	command, aside := unnamed.ReplaceCommand(v.Path, volume, claims.StackOf(svc), v.Service)
	return fmt.Sprintf("; after the deploy, run '%s' instead, which moves what the service has written meanwhile to %s "+
		"(if it fails, start the service again)", command, aside)
}

// howToKeepVolume returns the step that gives a slot the data of the anonymous volume f. It returns "" if that has been
// taken, or if the files choose a place that is no local volume.
func (s *simulation) howToKeepVolume(spec *api.ServiceSpec, f *skep.ComposeFolder, slot uint64) string {
	m := unnamed.MountAt(spec.GetTask(), f.Target)
	if m == nil || unnamed.IsAnonymous(m) {
		return unnamed.HowToMount(spec, f.Target)
	}
	if !claims.IsLocalVolume(m) {
		return ""
	}
	volume, down := unnamed.SourceInSlot(m, slot), "docker compose -p "+f.Project+" down"
	isShared := slot > 1 && volume == m.Source
	exists := s.hasVolume(volume)
	switch {
	case exists && f.Writer == "":
		return ""
	case exists, isShared, strings.Contains(volume, "{{"), m.GetVolumeOptions().GetSubpath() != "": // a copy must not mix two sets of files
		return fmt.Sprintf("run '%s' there, give volume %s the content of %s", down, volume, f.Path)
	}
	return fmt.Sprintf("run '%s && %s' as root there", down, unnamed.CopyCommand(f.Path, volume))
}

// hasVolume reports whether a node has the volume, or a service has claimed it.
func (s *simulation) hasVolume(name string) bool {
	for n := range s.Before.Nodes.All() {
		if s.index().Volume(n.GetId(), name) != nil {
			return true
		}
	}
	return slices.ContainsFunc(s.claimsBefore(), func(c *skep.VolumeClaim) bool {
		return c.Volume == name && claims.StateOf(c) != claims.Discarded
	})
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

// howToUseFolder returns the step that gives a project a folder that it has on n.
func howToUseFolder(stack string, n *api.Node) string {
	if pair.Role(n) != api.NodeRole_MANAGER {
		return "mount the folder by its absolute path and add the constraint node.hostname==" + n.GetDescription().GetHostname()
	}
	return "run 'swarmctl -p " + stack + " up' there once, after which any machine can deploy"
}
