package orchestrator

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
)

// A scheduled job follows its record, which package runner writes: an iteration runs only while the
// record shows it in progress, and its tasks stay for as long as the record lists it.

func (p *planner) scheduleOf(svc *api.Service) *skep.JobSchedule {
	r, _ := p.s.Resources.Get(state.JobScheduleID(svc.GetId()))
	return state.JobScheduleOf(r)
}

// followSchedule reports whether a run of a scheduled job is in progress, and cleans up after the others.
func (p *planner) followSchedule(svc *api.Service, k key) (inProgress bool) {
	record := p.scheduleOf(svc)
	if k.aspect == aspectSize && record != nil {
		p.retireRuns(svc, record, k)
	}
	return state.RunOf(record, svc.GetJobStatus().GetJobIteration()).GetResult() == skep.JobRun_RUNNING
}

func (p *planner) retireRuns(svc *api.Service, record *skep.JobSchedule, k key) {
	for _, t := range slices.Collect(p.s.TasksOf(k.id)) {
		run := state.RunOf(record, t.GetJobIteration())
		switch {
		case p.out.Full():
			p.out.Again(k)
			return
		case run == nil && occupies(t) && t.GetJobIteration().GetIndex() != iterationOf(svc):
			p.setDesired(t, api.TaskState_REMOVE)
		case run.GetEndedAt() != nil && wanted(t) && !ended(t):
			p.stop(t, state.Stop{Code: state.StopRunEnded})
		}
	}
}

// completions returns how many tasks of the current iteration must complete.
func (p *planner) completions(svc *api.Service) uint64 {
	if state.Scheduled(svc.GetSpec()) {
		return state.RunOf(p.scheduleOf(svc), svc.GetJobStatus().GetJobIteration()).GetCompletions()
	}
	return svc.GetSpec().GetReplicatedJob().GetTotalCompletions()
}

// taskOfRun returns a task with the spec that the current run of a scheduled job began with. It is nil
// if the run has no task yet, or if that spec can no longer start.
func (p *planner) taskOfRun(svc *api.Service) *api.Task {
	for t := range p.s.TasksOf(svc.GetId()) {
		if !state.OfEarlierRun(svc, t) && p.missingDependency(t.GetSpec()) == "" && !p.missesNetwork(t) {
			return t
		}
	}
	return nil
}

// withoutEarlierRuns removes the tasks that a scheduled job keeps only for their logs.
func (p *planner) withoutEarlierRuns(tasks []*api.Task) []*api.Task {
	if len(tasks) == 0 || tasks[0].GetJobIteration() == nil {
		return tasks
	}
	svc, _ := p.s.Services.Get(tasks[0].GetServiceId())
	return slices.DeleteFunc(tasks, func(t *api.Task) bool { return state.OfEarlierRun(svc, t) })
}
