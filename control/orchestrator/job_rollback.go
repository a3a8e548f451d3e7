package orchestrator

import (
	"slices"

	"skep/api"
	"skep/internal/jobs/completion"
	"skep/model"
)

// windDownRun handles the run of a job that a stack rollback has given another spec meanwhile. Its tasks may finish, but
// a further one would have the earlier spec, and repeat a migration. If the run needs one, the job returns to its last
// successful run instead. windDownRun returns false for any other run.
func (p *planner) windDownRun(svc *api.Service, k key) bool {
	earlier, rolledBack := completion.BeforeRollback(svc, p.s.TasksOf(k.id))
	if !rolledBack {
		return false
	}
	tasks := slices.DeleteFunc(slices.SortedFunc(p.s.TasksOf(k.id), model.ByCreation), func(t *api.Task) bool {
		return t.GetJobIteration().GetIndex() != iterationOf(svc)
	})
	if !p.runUnfinished(svc, tasks) {
		return false
	}
	working := false
	for _, t := range tasks {
		switch started := t.GetDesiredState() == api.TaskState_COMPLETE && assigned(t); {
		case !started || ended(t):
		case p.mayStay(p.s, p.nodeOf(t), t):
			working = true
		case p.out.Full():
			p.out.Again(k)
			return true
		default:
			p.evict(t)
		}
	}
	if !working {
		svc = model.Shallow(svc)
		svc.JobStatus = &api.JobStatus{JobIteration: &api.Version{Index: earlier}, LastExecution: svc.GetJobStatus().GetLastExecution()}
		p.out.Update(svc)
	}
	return true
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
	return uint64(len(slots)) < svc.GetSpec().GetReplicatedJob().GetTotalCompletions()
}
