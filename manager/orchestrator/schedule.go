package orchestrator

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
)

// A scheduled job follows its record, which package scheduleserver writes: an iteration runs only while the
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
	inProgress = state.RunOf(record, svc.GetJobStatus().GetJobIteration()).GetResult() == skep.JobRun_RUNNING
	// A rejection can show that the run has not begun after all.
	older := func(t *api.Task) bool { return ended(t) && !completed(t) && !hasSpecVersion(svc, t) }
	if inProgress && (k.aspect == aspectSize || k.aspect == aspectSlot && slices.ContainsFunc(p.slotTasks(k), older)) {
		p.correctWaiting(svc, k)
	}
	return inProgress
}

// correctWaiting stops the tasks that wait with another spec than they would get now, so that their slots get
// new ones. Otherwise a mistake in a constraint would block the schedule for ever.
func (p *planner) correctWaiting(svc *api.Service, k key) {
	spec, _ := p.specOfRun(svc)
	for _, t := range slices.Collect(p.s.TasksOf(k.id)) {
		switch {
		case !waitsToStart(t), hasSpecVersion(svc, t), model.SameTask(t.GetSpec(), spec):
		case p.out.Full():
			p.out.Again(k)
			return
		default:
			p.stop(t, state.Stop{Code: state.StopUpdated})
		}
	}
}

// waitsToStart reports whether t waits for a node or for the restart delay, so that no node may start it yet.
func waitsToStart(t *api.Task) bool {
	return alive(t) && (!assigned(t) || t.GetDesiredState() == api.TaskState_READY)
}

// mayHaveStarted reports whether a node was told to start t, and did not reject it.
func mayHaveStarted(svc *api.Service, t *api.Task) bool {
	corrected := endingOf(svc, t).kind == endStoppedByUpdate
	return t.GetNodeId() != "" && !waitsToStart(t) && !corrected && occupies(t) &&
		t.GetStatus().GetState() != api.TaskState_REJECTED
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
		case run.GetEndedAt() != nil && alive(t):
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

// specOfRun returns the spec for a new task in the current run of a scheduled job. Once a task may have started, that
// is the spec of that task with the latest placement rules, unless it can no longer start.
func (p *planner) specOfRun(svc *api.Service) (*api.TaskSpec, *api.Version) {
	latest := svc.GetSpec().GetTask()
	for t := range p.s.TasksOf(svc.GetId()) {
		if state.OfEarlierRun(svc, t) || !mayHaveStarted(svc, t) || !p.canRecreate(t) {
			continue
		}
		if proto.Equal(t.GetSpec().GetPlacement(), latest.GetPlacement()) {
			return t.GetSpec(), t.GetSpecVersion()
		}
		spec := model.Shallow(t.GetSpec())
		spec.Placement = model.Shallow(cmp.Or(latest.GetPlacement(), &api.Placement{}))
		spec.Placement.Platforms = t.GetSpec().GetPlacement().GetPlatforms() // these belong to the image
		return spec, t.GetSpecVersion()
	}
	return latest, svc.GetSpecVersion()
}

// withoutEarlierRuns removes the tasks that a scheduled job keeps only for their logs.
func (p *planner) withoutEarlierRuns(tasks []*api.Task) []*api.Task {
	if len(tasks) == 0 || tasks[0].GetJobIteration() == nil {
		return tasks
	}
	svc, _ := p.s.Services.Get(tasks[0].GetServiceId())
	return slices.DeleteFunc(tasks, func(t *api.Task) bool { return state.OfEarlierRun(svc, t) })
}
