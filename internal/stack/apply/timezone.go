package apply

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/project/placement"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
)

// timezoneFile is mounted by many projects out of habit, and recent distributions no longer have it.
const timezoneFile = "/etc/timezone"

// dropMissingTimezone removes the mount of timezoneFile from a project's service if a node that would need the file
// lacks it. It returns the notes about that. old is nil for a new service.
func (d *Deployment) dropMissingTimezone(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) (notes []string) {
	if !state.IsProject(spec) || !lookup.MountsSource(lookup.MountsOf(spec.Task), timezoneFile) {
		return nil
	}
	facts, running := d.FactsOf(spec.Annotations.Name), lookup.RunningTasks(s, old)
	hadMount := lookup.MountsSource(lookup.MountsOf(old.GetSpec().GetTask()), timezoneFile)
	isPlaced := len(running) > 0
	var machine *api.Node
	if placement.IsSingle(old.GetSpec()) {
		machine = d.Swarm(s).MachineOf(old) // also while it is stopped
		isPlaced = isPlaced || machine != nil
	}
	needsDrop := func(n *api.Node) bool {
		kind := lookup.PathKind(facts, n.GetId(), timezoneFile)
		runsThere := n == machine || slices.ContainsFunc(running, func(t *api.Task) bool { return t.GetNodeId() == n.GetId() })
		switch {
		case hadMount && isPlaced && !runsThere && old.GetSpec().GetGlobal() == nil: // a new node changes no service
			return false
		case old != nil && !hadMount && kind == skep.NodePath_UNKNOWN: // nor does a node that is silent
			return pair.MachineOf(s.Nodes.Get, n).Paired() && !d.hasFinalSpecs()
		case kind == skep.NodePath_LOCAL_FOLDER: // Compose creates one in place of the missing file, and it cannot cover an image's file
			return !hadMount
		}
		return kind == skep.NodePath_MISSING
	}
	nodes := lookup.EligibleNodes(s, spec.Task)
	i := slices.IndexFunc(nodes, needsDrop)
	if i < 0 {
		return nil
	}
	c := spec.Task.GetContainer()
	c.Mounts = slices.DeleteFunc(c.Mounts, func(m *api.Mount) bool { return m.Source == timezoneFile })
	return []string{"it runs without the mount of " + timezoneFile + ", because no such file was found on " + state.NodeName(nodes[i]) +
		"; to set its time zone, use the variable TZ"}
}
