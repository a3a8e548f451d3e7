package orchestrator

import (
	"slices"

	"skep/api"
	"skep/internal/jobs/completion"
	"skep/model"
)

// windDownRun handles the run of a job that a stack rollback has given the spec of its last successful run. Its tasks
// may finish, but a further one would repeat that migration. If the run needs one, the job returns to the successful
// run instead. windDownRun returns false for any other run.
func (p *planner) windDownRun(svc *api.Service, k key) bool {
	if !completion.RolledBack(svc, p.s.TasksOf(k.id)) {
		return false
	}
	earlier, found := completion.FindEarlier(svc, svc.GetSpec(), p.s.TasksOf(k.id))
	if !found {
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
		if p.out.Full() {
			p.out.Again(k)
			return true
		}
		started := t.GetDesiredState() == api.TaskState_COMPLETE && assigned(t)
		if started && !ended(t) && p.letFinish(t) {
			working = true
		}
	}
	if !working {
		p.returnToRun(svc, earlier, tasks)
	}
	return true
}

// letFinish reports whether t may go on, and evicts it otherwise. It may on a node that is down, since nothing replaces it.
func (p *planner) letFinish(t *api.Task) bool {
	cutOff := p.mayKeep(t)
	if !cutOff && !p.mayStay(p.s, p.nodeOf(t), t) {
		p.evict(t)
		return false
	}
	if markedDisconnected(t) != cutOff {
		p.setDisconnected(t, cutOff)
	}
	return true
}

// returnToRun makes an earlier run the present one. It removes the completed tasks of the abandoned run, which could
// pass for a successful one. beginRun deals with the others.
func (p *planner) returnToRun(svc *api.Service, iteration uint64, abandoned []*api.Task) {
	svc = model.Shallow(svc)
	svc.JobStatus = &api.JobStatus{JobIteration: &api.Version{Index: iteration}, LastExecution: svc.GetJobStatus().GetLastExecution()}
	p.out.Update(svc)
	for _, t := range abandoned {
		if completed(t) && !p.out.Full() {
			p.setDesired(t, api.TaskState_REMOVE)
		}
	}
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
