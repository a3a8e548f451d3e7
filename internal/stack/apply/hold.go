package apply

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file keeps a project's service with the data that its files do not declare as a volume.

const nodeExclusion = "node.id!="

// holdUnnamedData makes a service wait for the node with its image volumes and absolute folders, unless the files have
// a policy. It returns the notes about that. old is nil for a new service.
func (d *Deployment) holdUnnamedData(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) (notes []string) {
	labels, mounts := spec.Annotations.Labels, lookup.MountsOf(spec.Task)
	if _, hasPolicy := labels[state.LocalDataLabel]; hasPolicy || !state.IsProject(spec) || model.IsGlobal(spec) {
		return nil
	}
	var folders []string
	for _, m := range mounts {
		writesFolder := !m.Readonly && claims.KindOf(nil, m) == claims.Folder
		if writesFolder && !d.hasFinalSpecs() && d.holdsFolder(s, old, spec, m.Source) {
			folders = append(folders, m.Source)
		}
	}
	hasImageVolume := slices.ContainsFunc(mounts, func(m *api.Mount) bool { return imagevolume.HasData(spec.Annotations.Name, m) })
	keepsCarried := d.Options.Rollback && slices.ContainsFunc(mounts, imagevolume.IsCarried)
	if len(folders) == 0 && !hasImageVolume && !keepsCarried {
		return nil
	}
	labels[state.LocalDataLabel] = string(state.LocalDataHold)
	if len(folders) == 0 || isHeld(old.GetSpec()) || !lookup.HasSeveralMachines(s) {
		return nil
	}
	return []string{fmt.Sprintf("it writes to %s, so it stays on one node; a backup saves only the paths in %s",
		nameFolders(folders), state.BackupPathsLabel)}
}

// nameFolders names the first folders, and counts the others.
func nameFolders(folders []string) string {
	const maxNamed = 3
	if len(folders) <= maxNamed {
		return strings.Join(folders, " and ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(folders[:maxNamed], ", "), len(folders)-maxNamed)
}

func isHeld(spec *api.ServiceSpec) bool {
	return state.LocalDataPolicyOf(spec.GetAnnotations()) == state.LocalDataHold
}

// holdsFolder reports whether the source of a bind mount is data of one node. If no node can tell, it counts as that,
// but only once the tasks change, so that a node which is silent for a while changes no deployed service.
func (d *Deployment) holdsFolder(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec, source string) bool {
	facts, nodes := d.FactsOf(spec.Annotations.Name), lookup.EligibleNodes(s, spec.Task)
	someNodeSays := func(kind skep.NodePath_Kind) bool {
		return slices.ContainsFunc(nodes, func(n *api.Node) bool { return lookup.PathKind(facts, n.GetId(), source) == kind })
	}
	wasHeld := isHeld(old.GetSpec()) && lookup.MountsSource(lookup.MountsOf(old.GetSpec().GetTask()), source)
	switch {
	case model.Job(spec) && !d.changesTasks(s, old, spec): // any update makes a job run again
		return wasHeld
	case someNodeSays(skep.NodePath_OTHER):
		return false
	case wasHeld, someNodeSays(skep.NodePath_LOCAL_FOLDER):
		return true
	case lookup.MissingOnAll(facts, nodes, source): // a claim would decide where the user has to create it
		return false
	}
	return d.changesTasks(s, old, spec)
}

// avoidNodesWithoutPaths keeps a held service off the nodes that lack the source of a bind mount, if another has them
// all. Its first task would claim such a node, and every later one would fail there. A node stays excluded until it
// has the paths.
func (d *Deployment) avoidNodesWithoutPaths(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) (notes []string) {
	hasBind := slices.ContainsFunc(lookup.MountsOf(spec.Task), func(m *api.Mount) bool {
		return claims.KindOf(nil, m).IsHostPath()
	})
	claimsItsNode := isHeld(spec) && !model.IsGlobal(spec)
	deploysProject := state.IsProject(spec) && !d.hasFinalSpecs()
	if !hasBind || !claimsItsNode || !deploysProject {
		return nil
	}
	complete, lacking := nodesByPaths(d.FactsOf(spec.Annotations.Name), lookup.MountsOf(spec.Task))
	before := old.GetSpec().GetTask().GetPlacement().GetConstraints()
	nodes := lookup.EligibleNodes(s, spec.Task)
	hasAlternative := slices.ContainsFunc(nodes, func(n *api.Node) bool { return complete[n.GetId()] })
	staysAsItIs := model.Job(spec) && !d.changesTasks(s, old, spec) // any update makes a job run again
	mayChoose := hasAlternative && len(lacking) > 0 && !staysAsItIs && !isPlaced(s, old, spec)
	for _, n := range slices.SortedFunc(s.Nodes.All(), func(a, b *api.Node) int { return cmp.Compare(a.Id, b.Id) }) {
		constraint := nodeExclusion + n.Id
		switch excluded := slices.Contains(before, constraint); {
		case slices.Contains(spec.Task.GetPlacement().GetConstraints(), constraint):
			continue
		case excluded && (staysAsItIs || !complete[n.Id]):
		case mayChoose && lacking[n.Id] != "" && slices.Contains(nodes, n):
			notes = append(notes, fmt.Sprintf("it does not run on %s, which lacks %.200s", state.NodeName(n), lacking[n.Id]))
		default:
			continue
		}
		spec.Task.Placement = cmp.Or(spec.Task.Placement, &api.Placement{})
		spec.Task.Placement.Constraints = append(spec.Task.Placement.Constraints, constraint)
	}
	return notes
}

// nodesByPaths returns the nodes that have reported no missing source of the mounts, and one for each of the others.
func nodesByPaths(facts *skep.MountFacts, mounts []*api.Mount) (complete map[string]bool, lacking map[string]string) {
	complete, lacking = map[string]bool{}, map[string]string{}
	for _, p := range facts.GetPaths() {
		if p.Kind == skep.NodePath_MISSING && lookup.MountsSource(mounts, p.Path) {
			lacking[p.NodeId] = p.Path
		}
		complete[p.NodeId] = lacking[p.NodeId] == ""
	}
	return complete, lacking
}

// isPlaced reports whether a service runs, or has claimed a node. old may be nil.
func isPlaced(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) bool {
	return len(lookup.RunningTasks(s, old)) > 0 || slices.ContainsFunc(claims.List(s), func(c *skep.VolumeClaim) bool {
		return c.Service == spec.Annotations.Name && claims.StateOf(c).Places()
	})
}
