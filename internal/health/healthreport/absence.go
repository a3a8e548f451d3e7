package healthreport

import (
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/jobs/schedule"
	"skep/internal/project/placement"
	"skep/internal/state"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
)

func isAbsent(n *api.Node) bool { return isDown(n) || isDrained(n) }

// absentNode returns a node that is down or drained, if each of tasks is on such a node or waits for one.
// Otherwise it returns nil.
func absentNode(s *store.Snapshot, tasks []*api.Task) *api.Node {
	var absent *api.Node
	for _, t := range tasks {
		for _, n := range neededNodes(s, t) {
			if !isAbsent(n) {
				return nil
			}
			if !isDown(absent) {
				absent = n
			}
		}
	}
	return absent
}

// neededNodes returns the node of t or, if it has none, the nodes that it waits for. A nil element stands
// for a node that does not exist.
func neededNodes(s *store.Snapshot, t *api.Task) []*api.Node {
	if n, exists := s.Nodes.Get(t.GetNodeId()); exists || t.GetNodeId() != "" {
		return []*api.Node{n}
	}
	if earlier := orchestrator.Before(s, t); len(earlier) > 0 {
		if n, _ := s.Nodes.Get(earlier[len(earlier)-1].GetNodeId()); isAbsent(n) {
			return []*api.Node{n}
		}
	}
	if claims.MayHaveLocalData(t.GetSpec()) {
		if homes := claims.NewIndex(s).Homes(s, t); len(homes) > 0 && homes[0].Held {
			return []*api.Node{homes[0].Node}
		}
	}
	if svc, _ := s.Services.Get(t.GetServiceId()); placement.IsSingle(svc.GetSpec()) {
		if tie := placement.New(s, claims.NewIndex(s)).TieOf(svc); tie.Waits && isAbsent(tie.Node) {
			return []*api.Node{tie.Node}
		}
	}
	// Free resources do not count, or a manager that is always drained would hide every shortage.
	var suitable []*api.Node
	for n := range s.Nodes.All() {
		if model.Suits(n, t.GetSpec()) {
			suitable = append(suitable, n)
		}
	}
	if len(suitable) == 0 {
		return []*api.Node{nil}
	}
	slices.SortFunc(suitable, func(a, b *api.Node) int { return strings.Compare(a.GetId(), b.GetId()) })
	return suitable
}

// unfinishedTasks returns the tasks that hold up an overdue job, or that its timeout found unfinished. It
// returns nil if one of them was stopped on its node, because that node was present then.
func unfinishedTasks(s *store.Snapshot, j *skep.JobSchedule) []*api.Task {
	run := schedule.LastRun(j)
	if j.Condition == skep.JobSchedule_FAILED {
		run = schedule.LastEnded(j)
	}
	var tasks []*api.Task
	for _, id := range run.GetTaskIds() {
		t, _ := s.Tasks.Get(id)
		ended, timedOut := model.Terminal(t.GetStatus().GetState()), state.StopOf(t).Code == state.StopRunEnded
		switch {
		case timedOut && ended && t.GetNodeId() != "":
			return nil
		case timedOut, !ended && model.Wanted(t.GetDesiredState()):
			tasks = append(tasks, t)
		}
	}
	return tasks
}
