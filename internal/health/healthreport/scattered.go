package healthreport

import (
	"fmt"
	"maps"
	"slices"

	"skep/internal/data/claims"
	"skep/internal/health/problem"
	"skep/internal/project/placement"
	"skep/internal/state"
)

// checkScattered notes the projects that depend on several machines without need, as after an upgrade or a failover.
func (h *check) checkScattered() {
	if h.Snapshot == nil || len(h.machines) < 2 {
		return
	}
	projects := map[string]bool{}
	for svc := range h.Snapshot.Services.All() {
		if placement.IsSingle(svc.GetSpec()) {
			projects[claims.StackOf(svc)] = true
		}
	}
	if len(projects) == 0 {
		return
	}
	swarm := placement.New(h.Snapshot, claims.NewIndex(h.Snapshot))
	for _, stack := range slices.Sorted(maps.Keys(projects)) {
		home, strays := swarm.Strays(stack)
		if len(strays) == 0 {
			continue
		}
		h.report(finding{
			kind: problem.ProjectScattered, about: ofStack(stack),
			what: fmt.Sprintf("project %s runs on several machines", stack),
			why:  fmt.Sprintf("it is on %s, apart from %s, so the loss of any of them affects it", state.NodeName(home), someNames(strays)),
			next: fmt.Sprintf("gather it with 'swarmctl stack move %s --to %s'", stack, h.ofNode(home.GetId()).name),
		})
	}
}
