package orchestrator

import (
	"slices"

	"skep/api"
	"skep/internal/service/completion"
	"skep/internal/state"
	"skep/internal/state/jobpb"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// recordRun stores the state of the current run of a stack's job. An abandoned run stays so unless it succeeds.
func (p *planner) recordRun(svc *api.Service, k key) {
	if !completion.Recorded(svc.GetSpec()) {
		return
	}
	if p.out.Full() {
		p.out.Again(k)
		return
	}
	record := completion.Of(p.s, svc)
	switch run := record.Current(); {
	case run.State == jobpb.Run_SUCCEEDED, startsNoTask(record):
	case p.runUnfinished(svc, p.currentRunTasks(svc)):
		run.State = jobpb.Run_RUNNING
	default:
		run.State = jobpb.Run_FAILED
	}
	record.Plan(p.s, p.out)
}

// dropUnusedRecord deletes the record of a service that was removed, or is no longer a stack's job.
func (p *planner) dropUnusedRecord(svc *api.Service, k key) {
	r, _ := p.s.Resources.Get(state.StackJobID(k.id))
	if r != nil && !completion.Recorded(svc.GetSpec()) {
		p.out.Delete(r)
	}
}

// recordKeys marks every job that has a record, including those that an older leader has removed.
func recordKeys(s *store.Snapshot, dirty func(key)) {
	for _, runs := range collection.StackJobs().All(s) {
		dirty(key{aspect: aspectSize, id: runs.ServiceId})
	}
}

// outlivesRun reports whether t stays although its run is not the current one. The job can return to the completed
// tasks of its last successful run. The failed tasks of an abandoned run stay for their errors and logs.
func outlivesRun(svc *api.Service, record completion.Record, t *api.Task) bool {
	switch run := record.Run(t.GetJobIteration().GetIndex()); run.GetState() {
	case jobpb.Run_SUCCEEDED:
		return run == record.LastSuccess() && completed(t)
	case jobpb.Run_ABANDONED:
		return endingOf(svc, t).failure
	default:
		return false
	}
}

// currentRunTasks returns the tasks of a job's iteration, oldest first.
func (p *planner) currentRunTasks(svc *api.Service) []*api.Task {
	return slices.DeleteFunc(slices.SortedFunc(p.s.TasksOf(svc.GetId()), model.ByCreation), func(t *api.Task) bool {
		return t.GetJobIteration().GetIndex() != iterationOf(svc)
	})
}

// runUnfinished reports whether the run that has these tasks, oldest first, still has or needs one.
func (p *planner) runUnfinished(svc *api.Service, tasks []*api.Task) bool {
	slots := map[slotID][]*api.Task{}
	for _, t := range tasks {
		at := p.view.slotOf(t)
		slots[at] = append(slots[at], t)
	}
	for _, slot := range slots {
		if !didWork(svc, slot) && slotUnfinished(svc, slot) {
			return true
		}
	}
	return uint64(len(slots)) < max(svc.GetSpec().GetReplicatedJob().GetTotalCompletions(), 1)
}
