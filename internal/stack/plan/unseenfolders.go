package plan

import (
	"fmt"
	"path"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/project/compose"
	"skep/internal/stack/lookup"
	"skep/internal/state"
)

// This file protects the folders of a Compose project whose containers no node has seen, for example because the user ran
// "docker compose down" before installing Skep. Only the project's named volumes then show that it has run on a node.

// formerVolume is a named volume of a project that a node had before the swarm used it.
type formerVolume struct {
	name string
	node *api.Node
}

// lostUnseenFolders returns a loss for each new folder volume of a new service, if a node has one of the project's named
// volumes from Compose, but has seen no container of the service. For example, the database would keep its volume, while
// ./uploads, which probably has files on that node too, would become an empty volume.
func (d *dryDeployment) lostUnseenFolders(old, written *api.Service) (losses []loss) {
	if old != nil || written == nil {
		return nil
	}
	stack := d.Options.Name
	var folders []*api.Mount
	for _, m := range lookup.MountsOf(written.Spec.GetTask()) {
		if compose.IsFolderVolume(stack, m.Source) && !d.sim.hasVolume(m.Source) {
			folders = append(folders, m)
		}
	}
	if len(folders) == 0 || d.sim.hasSeenUnderCompose(written) {
		return nil
	}
	former, found := d.findFormerVolume()
	if !found {
		return nil
	}
	for _, m := range folders {
		losses = append(losses, loss{name: written.Spec.Annotations.Name + ":" + path.Clean(m.Target), text: fmt.Sprintf(
			"it would start with the new volume %s at %.200s, without the files that this folder may have on %s, "+
				"where Compose seems to have left the volume %s; to keep them, find the project's folder on that node, then %s",
			m.Source, m.Target, state.NodeName(former.node), former.name, howToUseFolder(stack, former.node))})
	}
	return losses
}

// hasSeenUnderCompose reports whether a node remembers a container of svc. composeFolderNotes then knows its folders.
func (s *simulation) hasSeenUnderCompose(svc *api.Service) bool {
	isContainer := func(p *skep.ComposePredecessor) bool { return claims.IsSameService(svc, p.Project, p.Service) }
	isFolder := func(f *skep.ComposeFolder) bool { return claims.IsSameService(svc, f.Project, f.Service) }
	for n := range s.Before.Nodes.All() {
		report := s.index().Inventory(n.GetId()).GetReport()
		if slices.ContainsFunc(report.GetComposePredecessors(), isContainer) || slices.ContainsFunc(report.GetComposeFolders(), isFolder) {
			return true
		}
	}
	return false
}

// findFormerVolume returns the first volume of the deployment that exists although no swarm has used it, so that Compose
// has probably created it. A volume that an earlier deploy has created or used has a claim. After a restore of the swarm's
// state the claim may be missing, but the node's own record of the volume remains.
func (d *dryDeployment) findFormerVolume() (_ formerVolume, found bool) {
	for _, declared := range d.Services {
		svc := d.written[declared.Spec.Annotations.Name]
		if svc == nil {
			continue
		}
		for _, data := range claims.Mounts(svc, claims.FirstTask(svc)) {
			if !mayComeFromCompose(svc, data.Source) || d.sim.hasUsed(d.Options.Name, data.Source) {
				continue
			}
			if nodes := d.sim.index().Unclaimed(d.sim.Before, data); len(nodes) > 0 {
				return formerVolume{data.Source, nodes[0]}, true
			}
		}
	}
	return formerVolume{}, false
}

// mayComeFromCompose reports whether Compose would create a volume of svc. An external one exists for a new project too.
func mayComeFromCompose(svc *api.Service, volume string) bool {
	for _, m := range lookup.MountsOf(svc.Spec.GetTask()) {
		if m.Source != volume {
			continue
		}
		isNamedBySkep := compose.IsFolderVolume(claims.StackOf(svc), volume) || imagevolume.Is(svc.Spec.Annotations.Name, m)
		return isNamedVolume(m) && !isNamedBySkep && !isExternal(svc, m)
	}
	return false
}

// hasUsed reports whether a volume has a claim on any node, or a deployed service of the stack mounts it.
func (s *simulation) hasUsed(stack, volume string) bool {
	isClaim := func(c *skep.VolumeClaim) bool { return c.Volume == volume }
	mounts := func(svc *api.Service) bool {
		return lookup.MountsSource(lookup.MountsOf(svc.GetSpec().GetTask()), volume)
	}
	return slices.ContainsFunc(s.claimsBefore(), isClaim) || slices.ContainsFunc(lookup.ServicesOf(s.Before, stack), mounts)
}
