package scheduleserver

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/jobs/schedule"
	"skep/internal/state"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const (
	// catchUp is how late a scheduled time may start its run.
	catchUp  = time.Hour
	maxError = 1000
)

// job is a scheduled job while a transaction changes it.
type job struct {
	*skep.JobSchedule
	s   *store.Snapshot
	now time.Time
	svc *api.Service // replaced when a run starts
}

// load returns the job of a scheduled service, brought up to date with its spec and its tasks.
func load(s *store.Snapshot, svc *api.Service, now time.Time) *job {
	j := &job{s: s, svc: svc, now: now}
	j.JobSchedule = cmp.Or(j.stored(), &skep.JobSchedule{ServiceId: svc.Id, Name: store.NameOf(svc)})
	expression, timezone := state.ScheduleText(svc.Spec)
	if j.HandledUntil == nil || expression != j.Expression || timezone != j.Timezone {
		j.Expression, j.Timezone = expression, timezone
		j.continueFromNow()
	}
	if j.current() == nil && j.startedWithoutSchedule() {
		j.Runs = []*skep.JobRun{j.newRun(cmp.Or(svc.GetPreviousSpec(), svc.Spec))}
	}
	if run := j.current(); run.GetResult() == skep.JobRun_RUNNING {
		j.follow(run)
	}
	return j
}

func (j *job) startedWithoutSchedule() bool {
	for range j.s.TasksOf(j.svc.Id) {
		return true
	}
	return j.svc.GetJobStatus().GetLastExecution() != nil
}

// newRun returns a run for the service's iteration, which began with spec.
func (j *job) newRun(spec *api.ServiceSpec) *skep.JobRun {
	status := j.svc.GetJobStatus()
	return &skep.JobRun{
		Result: skep.JobRun_RUNNING, Number: status.GetJobIteration().GetIndex(),
		StartedAt:   cmp.Or(status.GetLastExecution(), timestamppb.New(j.now)),
		Completions: spec.GetReplicatedJob().GetTotalCompletions(),
	}
}

// current returns the run of the service's iteration, or nil.
func (j *job) current() *skep.JobRun {
	return state.RunOf(j.JobSchedule, j.svc.GetJobStatus().GetJobIteration())
}

// follow ends a run whose tasks are done or whose time is up.
func (j *job) follow(run *skep.JobRun) {
	if run.StartedAt.AsTime().Sub(j.now) > time.Minute {
		run.StartedAt = timestamppb.New(j.now) // the clock was set back, so the timeout starts again
	}
	c := orchestrator.ConvergenceAt(j.now, j.svc, j.s.TasksOf(j.svc.Id), &j.s.Nodes)
	switch deadline := j.deadline(); {
	case run.Completions == 0:
		j.end(run, skep.JobRun_FAILED, "the job had 0 replicas, so it did no work: give it 1, or suspend it")
	case c.Completed >= run.Completions:
		j.end(run, skep.JobRun_SUCCEEDED, "")
	case c.Completed+c.GivenUp >= run.Completions:
		j.end(run, skep.JobRun_FAILED, c.Reason)
	case state.StackStopped(j.svc.Spec):
		j.end(run, skep.JobRun_FAILED, "its stack was stopped")
	case !deadline.IsZero() && !deadline.After(j.now):
		why := fmt.Sprintf("it took more than %s", state.RunTimeout(j.svc.Spec))
		if c.Reason != "" {
			why += " (" + c.Reason + ")"
		}
		j.end(run, skep.JobRun_TIMED_OUT, why)
	}
}

func (j *job) end(run *skep.JobRun, result skep.JobRun_Result, why string) {
	run.Result, run.EndedAt = result, timestamppb.New(j.now)
	run.Error = strings.ToValidUTF8(why[:min(len(why), maxError)], "")
}

// deadline returns when the run in progress times out, or the zero time.
func (j *job) deadline() time.Time {
	run, timeout := j.current(), state.RunTimeout(j.svc.Spec)
	if run.GetResult() != skep.JobRun_RUNNING || timeout == 0 {
		return time.Time{}
	}
	return run.StartedAt.AsTime().Add(timeout)
}

// busy reports whether a run is in progress, or one of its tasks is still stopping on a node that is up.
func (j *job) busy() bool {
	for t := range j.s.TasksOf(j.svc.Id) {
		node, _ := j.s.Nodes.Get(t.NodeId)
		if !model.Terminal(t.GetStatus().GetState()) && !model.NodeLost(node) {
			return true
		}
	}
	return j.current().GetResult() == skep.JobRun_RUNNING
}

// timetable returns the times of the job. A manager that knew no schedules may have stored invalid ones, which are
// reported as overdue.
func (j *job) timetable() schedule.Timetable {
	times, _ := state.ParseSchedule(j.svc.Spec)
	return schedule.Timetable{JobSchedule: j.JobSchedule, Times: times, CatchUp: catchUp}
}

// continueFromNow passes over all scheduled times up to now.
func (j *job) continueFromNow() { j.timetable().ContinueFrom(j.now) }

// runIfDue starts or skips the latest scheduled time that has passed, and records the earlier ones.
func (j *job) runIfDue() {
	if j.NextAt == nil || j.NextAt.AsTime().After(j.now) {
		return
	}
	if state.StackStopped(j.svc.Spec) {
		j.continueFromNow()
		return
	}
	if at := j.timetable().Take(j.now, j.busy()); !at.IsZero() {
		j.start().ScheduledAt = timestamppb.New(at)
	}
}

// start begins the next iteration of the job.
func (j *job) start() *skep.JobRun {
	j.svc = model.Shallow(j.svc)
	j.svc.JobStatus = &api.JobStatus{
		JobIteration:  &api.Version{Index: j.svc.GetJobStatus().GetJobIteration().GetIndex() + 1},
		LastExecution: timestamppb.New(j.now),
	}
	run := j.newRun(j.svc.Spec)
	schedule.Add(j.JobSchedule, run)
	return run
}

// stored returns the job's record in the snapshot, which is nil until the first write.
func (j *job) stored() *skep.JobSchedule {
	record, _ := collection.JobSchedules().Get(j.s, state.JobScheduleID(j.svc.Id))
	return record
}

// changed reports whether the record must be written, and whether the service must.
func (j *job) changed() (record, service bool) {
	old, _ := j.s.Services.Get(j.svc.Id)
	return !proto.Equal(j.JobSchedule, j.stored()), old != j.svc
}
