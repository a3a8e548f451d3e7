package plan

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
	"skep/internal/project/compose"
	"skep/internal/service/pin"
	"skep/internal/stack/lookup"
	"skep/internal/state"
)

// This file compares a project's sent files with the files that its services have written to the same folders. For
// example, the application has written settings.json to its folder volume, and a local run has created a file of the same
// name in the project. Sending that file would hide the application's settings.

// volumeFile is a path inside a volume.
type volumeFile struct{ volume, path string }

// configOverVolume is a sent file that is mounted inside a folder volume, and hides the volume's file of that name.
type configOverVolume struct {
	volumeFile
	target string
}

// configsOnlyIn returns the configs that svc mounts inside existing folder volumes, except for those that the other
// service mounts too. Either service may be nil.
func (d *dryDeployment) configsOnlyIn(svc, other *api.Service) []configOverVolume {
	list := func(svc *api.Service) (found []configOverVolume) {
		for _, m := range lookup.MountsOf(svc.GetSpec().GetTask()) {
			if !compose.IsFolderVolume(d.Options.Name, m.Source) || !d.sim.hasVolume(m.Source) {
				continue
			}
			for _, name := range lookup.ConfigsOver(svc.GetSpec().GetTask(), m) {
				found = append(found, configOverVolume{volumeFile{m.Source, name}, path.Join(m.Target, name)})
			}
		}
		return found
	}
	others := list(other)
	return slices.DeleteFunc(list(svc), func(o configOverVolume) bool {
		return slices.ContainsFunc(others, func(same configOverVolume) bool { return same.volumeFile == o.volumeFile })
	})
}

// findWrittenFiles asks the nodes about the volume files that the deploy begins or ceases to hide with a config. The
// result is true for a file that has content on any node, and false for a file that has content on no node. A file has no
// entry if that is unknown, because a node could not examine it.
func (s *Planner) findWrittenFiles(ctx context.Context, d *dryDeployment) map[volumeFile]bool {
	wanted := map[volumeFile]bool{}
	for name, written := range d.written {
		old, _ := d.sim.Before.Services.Named(name)
		for _, o := range append(d.configsOnlyIn(written, old), d.configsOnlyIn(old, written)...) {
			wanted[o.volumeFile] = true
		}
	}
	if len(wanted) == 0 || s.AskNode == nil {
		return nil
	}
	byNode := map[string]map[volumeFile]bool{}
	for _, c := range claims.List(d.sim.Store.Read()) {
		for f := range wanted {
			if c.Volume != f.volume || !claims.StateOf(c).Places() {
				continue
			}
			if byNode[c.NodeId] == nil {
				byNode[c.NodeId] = map[volumeFile]bool{}
			}
			byNode[c.NodeId][f] = true
		}
	}
	hasContent, unexamined := map[volumeFile]bool{}, map[volumeFile]bool{}
	for id, files := range byNode {
		request := &skep.NodeTakeInventory{}
		for f := range files {
			request.Files = append(request.Files, &skep.VolumeFile{Volume: f.volume, Path: f.path})
		}
		report, _ := s.AskNode(ctx, id, request) // the plan names the files that were not examined
		for _, reported := range report.GetFiles() {
			f := volumeFile{reported.Volume, reported.Path}
			hasContent[f] = hasContent[f] || reported.HasContent
			delete(files, f)
		}
		maps.Copy(unexamined, files)
	}
	maps.DeleteFunc(hasContent, func(f volumeFile, has bool) bool { return !has && unexamined[f] })
	return hasContent
}

// coveredFiles returns a loss for each file of a volume that a new config would hide.
func (d *dryDeployment) coveredFiles(old, written *api.Service) []loss {
	var losses []loss
	for _, o := range d.configsOnlyIn(written, old) {
		if d.writtenFiles[o.volumeFile] {
			losses = append(losses, loss{name: path.Join(o.volume, o.path), text: fmt.Sprintf(
				"a sent file would hide %.200s, which was written to volume %s; a local run may have created it: "+
					"remove or rename it in the project", o.target, o.volume)})
		}
	}
	return losses
}

// sentFileWarnings says what a service will find at each path whose file is no longer sent. It also warns of newly sent
// files for which no node could check whether they hide the service's own files.
func (d *dryDeployment) sentFileWarnings(old, written *api.Service) []string {
	var unexamined, empty, own, uncertain []string
	for _, o := range d.configsOnlyIn(written, old) {
		if _, examined := d.writtenFiles[o.volumeFile]; !examined {
			unexamined = append(unexamined, o.target)
		}
	}
	for _, o := range d.configsOnlyIn(old, written) {
		switch hasContent, examined := d.writtenFiles[o.volumeFile]; {
		case !lookup.MountsSource(lookup.MountsOf(written.GetSpec().GetTask()), o.volume):
		case !examined:
			uncertain = append(uncertain, o.target)
		case hasContent:
			own = append(own, o.target)
		default:
			empty = append(empty, o.target)
		}
	}
	var warnings []string
	add := func(files []string, format string) {
		if len(files) > 0 {
			warnings = append(warnings, fmt.Sprintf(format, firstOf(files)))
		}
	}
	add(unexamined, "sending %s may hide what the service has written under that name: no swarmd could look into its volume")
	add(own, "the project no longer sends %s, so the service finds what was written to its volume under that name again")
	add(empty, "the project no longer sends %s; an empty file of that name stays in the volume, and can be deleted after the deploy")
	add(uncertain, "the project no longer sends %s; the service finds its own file of that name again, or else an empty one")
	return warnings
}

// firstOf names the first of some files, and counts the others.
func firstOf(files []string) string {
	if len(files) == 1 {
		return fmt.Sprintf("%.200s", files[0])
	}
	return fmt.Sprintf("%.200s and %d more", files[0], len(files)-1)
}

// emptiedFolders returns a loss for each mount that has files now, and would lack them.
func (d *dryDeployment) emptiedFolders(declared *skep.StackService, old, written *api.Service) []loss {
	var losses []loss
	before, after := old.GetSpec().GetTask(), written.GetSpec().GetTask()
	leavesNode := pin.Node(before) != "" && pin.Node(before) != pin.Node(after)
	for _, was := range lookup.MountsOf(before) {
		m := anonymous.MountAt(after, was.Target)
		if m == nil {
			continue
		}
		name := declared.Spec.Annotations.Name + ":" + path.Clean(was.Target)
		emptyBind := m.Type == api.Mount_BIND && slices.Contains(declared.EmptyFolders, m.Source)
		standsForFolder := m.Type == api.Mount_TMPFS || compose.IsFolderVolume(d.Options.Name, m.Source)
		next := lookup.ConfigsOver(after, m)
		if text := lostSentFiles(declared, was.Target, sentFiles(old, was), next); text != "" && (emptyBind || standsForFolder) {
			losses = append(losses, loss{name: name, text: text})
			continue
		}
		if was.Type != api.Mount_BIND {
			continue
		}
		elsewhere := m.Source != was.Source || leavesNode
		wasEmpty := m.Source != was.Source && slices.Contains(declared.EmptyFolders, was.Source)
		// abandonedData reports a writable folder that becomes a volume.
		becomesVolume := was.Readonly && standsForFolder && m.Type == api.Mount_VOLUME
		emptyVolume := becomesVolume && len(next) == 0 && !d.sim.hasVolume(m.Source)
		if emptyBind && elsewhere && !wasEmpty || emptyVolume {
			losses = append(losses, loss{name: name, text: fmt.Sprintf("it would lose the files in %.200s, because %.200s lacks them "+
				"and would replace %.200s%s; git may ignore them: deploy from the checkout that has them, or copy them",
				was.Target, m.Source, was.Source, d.onPinnedNode(old))})
		}
	}
	return losses
}

// lostSentFiles compares the files that were sent to a target path (sent) with the files that the deploy sends there
// (next). It returns the text of a loss if all former files are gone, or if a file that git ignores is gone, as after a
// fresh clone. Otherwise it returns "".
func lostSentFiles(declared *skep.StackService, target string, sent, next []string) string {
	var gone, ignored []string
	for _, name := range sent {
		if slices.Contains(next, name) {
			continue
		}
		gone = append(gone, name)
		if slices.Contains(declared.EmptyFolders, path.Join(target, name)) {
			ignored = append(ignored, name)
		}
	}
	switch {
	case len(gone) > 0 && len(gone) == len(sent):
		return fmt.Sprintf("it would lose all files in %.200s (%s), because the folder that it mounts there has none of them; "+
			"git may ignore them: copy them into this checkout", target, firstOf(gone))
	case len(ignored) > 0:
		return fmt.Sprintf("it would lose the files in %.200s that git ignores (%s), as in a fresh clone; "+
			"copy them into this checkout", target, firstOf(ignored))
	}
	return ""
}

// sentFiles returns the files that a project has sent to the mount m of svc.
func sentFiles(svc *api.Service, m *api.Mount) []string {
	if svc.GetSpec().GetAnnotations().GetLabels()[state.SentPathsLabel] == "" || m.Type == api.Mount_BIND {
		return nil
	}
	return lookup.ConfigsOver(svc.GetSpec().GetTask(), m)
}

// onPinnedNode returns " on NODE", or "" if svc can run on any.
func (d *dryDeployment) onPinnedNode(svc *api.Service) string {
	if n, exists := d.sim.Before.Nodes.Get(pin.Node(svc.GetSpec().GetTask())); exists {
		return " on " + state.NodeName(n)
	}
	return ""
}
