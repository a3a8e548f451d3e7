package restore

import (
	"fmt"
	"slices"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// unstopped returns a warning for each task that a restore has told to stop, and has not waited for because its node
// was down. Such a node may only be cut off from the managers, so that the task still takes writes on the former copy.
// That lasts until the node reports the task's end, also once it is back or a new leader no longer knows that it is down.
// A drill gets no warning, because those tasks are the original swarm's.
func unstopped(s *store.Snapshot, r *skep.VolumeRestore) []string {
	if !r.Restored || r.Beside || coverage.IsDrill(s) {
		return nil
	}
	var warnings []string
	for _, id := range nodesOf(s, r) {
		n, exists := s.Nodes.Get(id)
		if !exists || id == r.To.NodeId {
			continue
		}
		absence := "was down"
		if model.NodeLost(n) {
			absence = "is down"
		}
		for _, t := range slices.SortedFunc(s.TasksOn(id), model.ByCreation) {
			name := claims.RestoredData(s, r, t)
			mayRun := model.HoldsResources(t.GetStatus().GetState()) && !model.Wanted(t.GetDesiredState())
			later := t.GetMeta().GetCreatedAt().AsTime().After(r.PhaseSince.AsTime())
			if name == "" || !mayRun || later || !usesLocalData(t) {
				continue
			}
			warnings = append(warnings, fmt.Sprintf("node %s %s, so the old task %s may still run and write to its copy of %s: "+
				"if that machine is on, run 'docker stop %s' there",
				state.NodeName(n), absence, describe.TaskName(t), coverage.Title(name), model.TaskName(t)))
		}
	}
	return warnings
}
