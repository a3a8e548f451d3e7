package lookup

import (
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// EligibleNodes returns the active engines that meet the constraints of a task, sorted by ID.
func EligibleNodes(s *store.Snapshot, task *api.TaskSpec) []*api.Node {
	var nodes []*api.Node
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		n := m.Engine
		hasEngine := m.Paired() || !model.RunsSwarmd(n)
		if hasEngine && n.GetSpec().GetAvailability() == api.NodeSpec_ACTIVE && model.MeetsConstraints(n, task.GetPlacement()) {
			nodes = append(nodes, n)
		}
	}
	slices.SortFunc(nodes, func(a, b *api.Node) int { return strings.Compare(a.GetId(), b.GetId()) })
	return nodes
}

// HasSeveralMachines reports whether the swarm has more than one machine.
func HasSeveralMachines(s *store.Snapshot) bool {
	return len(slices.Collect(pair.Machines(s.Nodes.Get, s.Nodes.All()))) > 1
}

// PathKind returns what a node has said about the source of a bind mount.
func PathKind(facts *skep.MountFacts, nodeID, source string) skep.NodePath_Kind {
	for _, p := range facts.GetPaths() {
		if p.NodeId == nodeID && p.Path == source {
			return p.Kind
		}
	}
	return skep.NodePath_UNKNOWN
}

// ProspectOf returns whether a node would create the missing source of a bind mount, or nil if it has not said so.
func ProspectOf(facts *skep.MountFacts, nodeID, source string) *skep.FolderProspect {
	for _, p := range facts.GetPaths() {
		if p.NodeId == nodeID && p.Path == source {
			return p.Prospect
		}
	}
	return nil
}

// MissingOnAll reports whether there are nodes, and each has said that it lacks the source of a bind mount.
func MissingOnAll(facts *skep.MountFacts, nodes []*api.Node, source string) bool {
	mayHave := func(n *api.Node) bool { return PathKind(facts, n.GetId(), source) != skep.NodePath_MISSING }
	return len(nodes) > 0 && !slices.ContainsFunc(nodes, mayHave)
}

// MayCreateTemporary reports whether m binds a folder below /tmp or /run that the files of a project let a deploy create.
func MayCreateTemporary(service *skep.StackService, m *api.Mount) bool {
	return claims.IsTemporaryFolder(m.GetSource()) && slices.Contains(service.GetCreatablePaths(), path.Clean(m.GetSource()))
}

// MovedUnder returns the folders that were moved away under the running tasks of svc, which may be nil.
func MovedUnder(s *store.Snapshot, svc *api.Service, facts *skep.MountFacts) (moved []*skep.MovedFolder) {
	for _, folder := range facts.GetMoved() {
		if t, exists := s.Tasks.Get(folder.TaskId); exists && t.ServiceId == svc.GetId() {
			moved = append(moved, folder)
		}
	}
	return moved
}
