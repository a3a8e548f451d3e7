package plan

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/compose"
	"skep/internal/stack/apply"
	"skep/internal/state"
	"skep/internal/state/pair"
)

// This file creates new folder volumes with their layout: the owner, mode and empty subdirectories that the folder has in
// the project. The leader has a node create each volume before the tasks exist, and the scheduler then places the tasks on
// that node.

// newFolders returns the simulated claims to the folder volumes that have a layout and exist on no node yet.
func (d *dryDeployment) newFolders() []*skep.VolumeClaim {
	if !slices.ContainsFunc(d.Services, func(s *skep.StackService) bool { return len(s.FolderLayouts) > 0 }) {
		return nil
	}
	return slices.DeleteFunc(claims.List(d.sim.Store.Read()), func(c *skep.VolumeClaim) bool {
		hasLayout := compose.IsFolderVolume(d.Options.Name, c.Volume) && d.LayoutOf(c.Volume) != nil
		return !hasLayout || d.written[c.Service] == nil || !claims.StateOf(c).Places() || d.sim.hasVolume(c.Volume)
	})
}

func withoutLayout(volume, node string) string {
	return fmt.Sprintf("volume %s on %s starts without the owner, mode and empty folders that its folder has", volume, node)
}

// layoutWarnings warns of a service's new folder volumes that start without their layout, because their node has no paired
// swarmd to create them.
func (d *dryDeployment) layoutWarnings(service string, created []*skep.VolumeClaim) []string {
	after := d.sim.Store.Read()
	var warnings []string
	for _, c := range created {
		if n, _ := after.Nodes.Get(c.NodeId); c.Service == service && !pair.MachineOf(after.Nodes.Get, n).Paired() {
			warnings = append(warnings, withoutLayout(c.Volume, state.NodeName(n))+", because that node runs no swarmd with --engine")
		}
	}
	return slices.Compact(warnings)
}

// CreateFolders has the nodes create the new volumes of a predicted deployment, and returns a warning for each failure.
func (s *Planner) CreateFolders(ctx context.Context, r *apply.Request, p *Prediction) (warnings []string) {
	if s.AskNode == nil {
		return nil
	}
	volumes := map[string][]string{} // by node
	for _, c := range p.newFolders {
		n, _ := p.After.Nodes.Get(c.NodeId)
		if pair.MachineOf(p.After.Nodes.Get, n).Paired() && !slices.Contains(volumes[c.NodeId], c.Volume) {
			volumes[c.NodeId] = append(volumes[c.NodeId], c.Volume)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(volumes)) {
		request := &skep.NodeTakeInventory{}
		for _, volume := range volumes[id] {
			directories := r.LayoutOf(volume).Directories
			request.NewFolders = append(request.NewFolders, &skep.FolderLayout{
				Volume: volume, Stack: r.Options.Name, Directories: directories[:min(len(directories), compose.MaxLayoutDirectories)],
			})
		}
		report, err := s.AskNode(ctx, id, request)
		reason := "its swarmd has logged an error"
		if err != nil {
			reason = err.Error()
		}
		n, _ := p.After.Nodes.Get(id)
		for _, volume := range volumes[id] {
			if !slices.ContainsFunc(report.GetVolumes(), func(v *skep.ReportedVolume) bool { return v.Name == volume }) {
				warnings = append(warnings, withoutLayout(volume, state.NodeName(n))+": "+reason)
			}
		}
	}
	return warnings
}
