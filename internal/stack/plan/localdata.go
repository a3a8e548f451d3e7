package plan

import (
	"cmp"
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// claimChanges compares the claims before and after a simulated deployment.
type claimChanges struct {
	before, after *claims.Index
	leftBehind    map[string][]*skep.VolumeClaim // the new records, by service name
}

func compareClaims(before, after *store.Snapshot) *claimChanges {
	changes := &claimChanges{claims.NewIndex(before), claims.NewIndex(after), map[string][]*skep.VolumeClaim{}}
	for _, c := range claims.List(after) {
		if claims.StateOf(c) == claims.LeftBehind && !claims.Stored(before, c) {
			changes.leftBehind[c.Service] = append(changes.leftBehind[c.Service], c)
		}
	}
	return changes
}

// dataWarnings warns if new tasks of svc start without their data, or run at the same time as the tasks that they replace.
func (s *simulation) dataWarnings(svc *api.Service) []string {
	after := s.Store.Read()
	if s.claims == nil {
		s.claims = compareClaims(s.Before, after)
	}
	var warnings []string
	left := s.claims.leftBehind[store.NameOf(svc)]
	for t := range after.TasksOf(svc.GetId()) {
		if _, existed := s.Before.Tasks.Get(t.Id); existed || t.NodeId == "" {
			continue
		}
		if warning := s.overlap(after, svc, t); warning != "" {
			warnings = append(warnings, warning)
		}
		warnings = append(warnings, s.unexpectedVolumeWarnings(after, svc, t)...)
		// Also look up where the task's data is. leftBehind has only new records, and a job that runs on a node without
		// its data for a second time creates no new record.
		for _, home := range append(s.claims.before.Homes(after, t), s.claims.after.Homes(after, t)...) {
			switch {
			case home.State.Contradicted():
				warnings = append(warnings, fmt.Sprintf("it starts without its data, because %s: %s",
					s.claims.before.Reason(s.Before, home.Copy), claims.HowToHold))
			case home.NodeID() != t.NodeId && !home.Found:
				left = append(left, home.Claim)
			}
		}
	}
	for _, c := range left {
		warnings = append(warnings, fmt.Sprintf("it leaves %s behind on %s: %s",
			claims.DataName(c.Volume), c.Hostname, claims.HowToHold))
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// overlap returns a warning if the new task t runs at the same time as its predecessor, and the two share data or the
// service has only one replica. Otherwise it returns "".
func (s *simulation) overlap(after *store.Snapshot, svc *api.Service, t *api.Task) string {
	for old := range s.Before.TasksInSlot(svc.GetId(), t.Slot) {
		if t.Slot == 0 || !lookup.Live(old) || old.GetStatus().GetState() != api.TaskState_RUNNING {
			continue
		}
		n, _ := s.Before.Nodes.Get(old.NodeId)
		replaced, _ := after.Tasks.Get(old.Id)
		startsFirst := overlapped(replaced)
		switch shared := claims.Shared(svc, t, old); {
		case startsFirst && len(shared) > 0 && old.NodeId == t.NodeId:
			if state.IsProject(svc.GetSpec()) {
				return "" // only the deploy that sets the order warns
			}
			return fmt.Sprintf("the update is start-first: two tasks share %s until the old one has stopped",
				claims.Names(shared, n))
		case !claims.HasOneReplica(svc):
		case model.NodeLost(n):
			return fmt.Sprintf(
				"node %s is down: the only replica may still be running there when its replacement starts",
				cmp.Or(state.NodeName(n), old.NodeId))
		case startsFirst && !s.overlapIsRoutine(svc):
			return "the update is start-first: two copies of the only replica run until the old one has stopped"
		}
	}
	return ""
}

// overlapIsRoutine reports whether the user already knows that a project's service is start-first, and needs no warning.
// Either Skep chose that order, which the first deploy reported, or the service was start-first before this deploy.
func (s *simulation) overlapIsRoutine(svc *api.Service) bool {
	if state.DefaultOrderOf(svc.GetSpec()) == state.OrderAutomatic {
		return true
	}
	old, _ := s.Before.Services.Get(svc.GetId())
	return state.IsProject(svc.GetSpec()) && old.GetSpec().GetUpdate().GetOrder() == api.UpdateConfig_START_FIRST
}
