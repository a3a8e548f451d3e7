package orchestrator

import (
	"skep/api"
	"skep/internal/service/completion"
	"skep/model"
)

// windDownRun handles a run that a stack rollback has abandoned. Its tasks may finish, but a further one would repeat
// the migration of the last successful run. If the run needs one, the job returns to the successful run instead.
// windDownRun returns false if the run is not abandoned, has ended, or has no run left to return to.
func (p *planner) windDownRun(svc *api.Service, record completion.Record, k key) bool {
	if !startsNoTask(record) {
		return false
	}
	tasks := p.currentRunTasks(svc)
	if !p.runUnfinished(svc, tasks) {
		return false
	}
	working := false
	for _, t := range tasks {
		if p.out.Full() {
			p.out.Again(k)
			return true
		}
		atWork := t.GetDesiredState() == api.TaskState_COMPLETE && onNode(t)
		if atWork && p.letFinish(t) {
			working = true
		}
	}
	if !working {
		p.returnToLastSuccess(svc, record, tasks)
	}
	record.Plan(p.s, p.out)
	return true
}

// startsNoTask reports whether the current run is abandoned, and the job has a successful run to return to.
func startsNoTask(record completion.Record) bool {
	return record.Abandoned() && record.LastSuccess() != nil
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

// returnToLastSuccess makes the last successful run the current one. It removes the completed tasks of the abandoned
// run, which could pass for a successful one. beginRun deals with the others.
func (p *planner) returnToLastSuccess(svc *api.Service, record completion.Record, abandoned []*api.Task) {
	svc = model.Shallow(svc)
	svc.JobStatus = record.Return(svc)
	p.out.Update(svc)
	for _, t := range abandoned {
		if completed(t) && !p.out.Full() {
			p.setDesired(t, api.TaskState_REMOVE)
		}
	}
}
