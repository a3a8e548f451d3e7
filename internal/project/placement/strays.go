package placement

import (
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/mounts"
	"skep/store"
)

// Strays returns the main machine of a project, and the names of the single services that run on another although
// neither their constraints nor their data keep them there. home is nil if no machine takes tasks.
func (w Swarm) Strays(stack string) (home *api.Node, strays []string) {
	home = w.bestForDeployed(w.presenceOf(stack, nil), w.engines(takesTasks))
	if home == nil {
		return nil, nil
	}
	var anchors, free []*api.Service
	for _, svc := range w.Services(stack) {
		switch {
		case !IsSingle(svc.Spec) || w.witnessedNode(svc) == nil:
		case w.isPlacedOtherwise(svc, claims.FirstTask(svc)) || len(svc.Spec.Task.GetPlacement().GetConstraints()) > 0:
			anchors = append(anchors, svc)
		default:
			free = append(free, svc)
		}
	}
	// An owner may have given the database a machine of its own, and left all the others where they were.
	freeNodes := map[*api.Node]bool{}
	for _, svc := range free {
		freeNodes[w.witnessedNode(svc)] = true
	}
	hasChosen := slices.ContainsFunc(anchors, w.wasPlacedByOwner)
	if hasChosen && len(freeNodes) == 1 {
		return home, nil
	}
	for _, svc := range free {
		n := w.witnessedNode(svc)
		besideAnchor := slices.ContainsFunc(anchors, func(other *api.Service) bool { return w.witnessedNode(other) == n })
		if n != home && !besideAnchor && allows(svc.Spec.Task, home) {
			strays = append(strays, store.NameOf(svc))
		}
	}
	return home, strays
}

// wasPlacedByOwner reports whether svc has a constraint that Skep has not added, or a move or a restore has taken its data
// to its machine.
func (w Swarm) wasPlacedByOwner(svc *api.Service) bool {
	pinned := mounts.PinOf(w.s, svc)
	isOwnConstraint := func(constraint string) bool { return !strings.HasPrefix(constraint, "node.id") }
	hasOwnPin := pinned != nil && pinned.Reason == skep.NodePin_USER
	if hasOwnPin || slices.ContainsFunc(svc.Spec.Task.GetPlacement().GetConstraints(), isOwnConstraint) {
		return true
	}
	return slices.ContainsFunc(w.claims.ClaimsOf(w.s, svc), claims.Copy.HasStoredDataID)
}

// WaitingFor returns the names of the services of a stack that have no data or pin of their own, and that wait for a
// node while it is down or drained.
func (w Swarm) WaitingFor(stack, nodeID string) (names []string) {
	for _, svc := range w.Services(stack) {
		if tie := w.TieOf(svc); tie.Waits && tie.Node.Id == nodeID {
			names = append(names, store.NameOf(svc))
		}
	}
	return names
}
