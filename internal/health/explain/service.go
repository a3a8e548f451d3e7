package explain

import (
	"cmp"
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/status"
	"skep/internal/jobs/schedule"
	"skep/internal/state"
	"skep/manager/orchestrator"
	"skep/manager/scheduler"
	"skep/model"
	"skep/store"
)

// Service explains the state of svc.
func (x *Explainer) Service(svc *api.Service) *skep.ServiceExplanation {
	s := x.snapshot
	e := &skep.ServiceExplanation{
		ServiceId: svc.GetId(), Name: store.NameOf(svc), Update: svc.GetUpdateStatus().GetMessage(),
		Convergence: status.Listed(x.now, s, svc),
	}
	if e.Convergence.Stopped {
		e.Verdict, e.Next = "The service is stopped.", "run 'swarmctl stack start "+status.StackOf(svc)+"', or deploy the stack"
		return e
	}
	e.Verdict = Counts(svc, e.Convergence) + "."
	tasks := NotRunning(s, svc)
	for _, t := range tasks[:min(len(tasks), maxExplained)] {
		e.Tasks = append(e.Tasks, x.Task(t))
	}
	e.More = uint32(len(tasks) - len(e.Tasks))
	if model.UpdatePaused(svc) {
		e.Next = PausedUpdateAdvice(s, svc)
	}
	j := schedule.Report(s, svc, x.now)
	switch {
	case e.Convergence.Down:
		e.Verdict = "The service is down: " + e.Verdict
	case j != nil && svc.GetJobStatus().GetLastExecution() == nil:
		e.Verdict = "The job waits for its first scheduled run."
	}
	switch {
	case schedule.Failed(schedule.LastEnded(j)):
		e.Verdict, e.Next = "The last run failed.", ScheduleAdvice(svc, j)
	case j.GetCondition() == skep.JobSchedule_OVERDUE:
		e.Verdict, e.Next = e.Verdict+" The job is overdue.", ScheduleAdvice(svc, j)
	}
	if e.Convergence.State != skep.ServiceConvergence_CONVERGED {
		e.Next = WithCleanStart(s, svc, e.Next)
	}
	if j.GetSuspended() {
		e.Verdict += " The job is suspended."
	}
	if model.IsGlobal(svc.GetSpec()) {
		e.LeftOut = leftOut(s, svc, x.reporter())
	}
	return e
}

// Counts formats the task counts in the status of svc: "1/3 tasks running, 2 given up".
func Counts(svc *api.Service, c *skep.ServiceConvergence) string {
	verdict := fmt.Sprintf("%d/%d tasks running", c.Running, c.Desired)
	if model.Job(svc.GetSpec()) {
		verdict = fmt.Sprintf("%d/%d tasks completed, %d running", c.Completed, c.Desired, c.Running)
	} else if c.Completed > 0 {
		verdict += fmt.Sprintf(", %d completed", c.Completed)
	}
	if c.Down && c.Running > 0 {
		verdict += " again after repeated crashes, too briefly to count as recovered"
	}
	if c.Restarting > 0 {
		verdict += fmt.Sprintf(", %d restarting", c.Restarting)
	}
	if c.Unknown > 0 {
		verdict += fmt.Sprintf(", %d unknown", c.Unknown)
	}
	if c.GivenUp > 0 {
		verdict += fmt.Sprintf(", %d given up", c.GivenUp)
	}
	return verdict
}

// NotRunning returns the tasks of svc that need an explanation, ordered by slot.
func NotRunning(s *store.Snapshot, svc *api.Service) []*api.Task {
	tasks := exitedServers(s, svc)
	for t := range s.TasksOf(svc.GetId()) {
		reached := t.GetStatus().GetState()
		runs := reached == api.TaskState_RUNNING && !model.Disconnected(t) && !state.Moving(t) && !onlySeemsToRun(s, t)
		finishedJob := reached == api.TaskState_COMPLETE && model.Job(svc.GetSpec())
		fine := runs || finishedJob
		if model.Wanted(t.GetDesiredState()) && !fine || orchestrator.GivenUp(s, t) {
			tasks = append(tasks, t)
		}
	}
	slices.SortFunc(tasks, func(a, b *api.Task) int { return cmp.Or(cmp.Compare(a.GetSlot(), b.GetSlot()), model.ByCreation(a, b)) })
	return slices.Compact(tasks)
}

// exitedServers returns the tasks of svc that should run, but exited with status 0 and have no successor.
func exitedServers(s *store.Snapshot, svc *api.Service) []*api.Task {
	if exited := status.Exited(s, svc); len(exited) > 0 && status.IsServer(s, svc) {
		return exited
	}
	return nil
}

// leftOut returns the nodes that have no task of a global service, with the reasons.
func leftOut(s *store.Snapshot, svc *api.Service, reporter *scheduler.Reporter) []*skep.NearMiss {
	has := map[string]bool{}
	for t := range s.TasksOf(svc.GetId()) {
		if model.Wanted(t.GetDesiredState()) {
			has[t.GetNodeId()] = true
		}
	}
	r := reporter.On(&api.Task{ServiceId: svc.GetId(), Spec: svc.GetSpec().GetTask(), Endpoint: svc.GetEndpoint()})
	out := slices.DeleteFunc(r.Misses, func(m scheduler.Miss) bool { return has[m.Node.GetId()] })
	return nearest(out, maxExplained)
}
