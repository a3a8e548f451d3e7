package completion

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/state/jobpb"
	"skep/model"
	"skep/store"
)

// runTasks holds the tasks of a job by iteration.
type runTasks map[uint64][]*api.Task

func tasksByRun(s *store.Snapshot, job *api.Service) runTasks {
	tasks := runTasks{}
	for t := range s.TasksOf(job.GetId()) {
		iteration := t.GetJobIteration().GetIndex()
		tasks[iteration] = append(tasks[iteration], t)
	}
	return tasks
}

// noteResults marks the runs in which every slot has completed. A run loses its success if its tasks are removed, or
// if it gets another slot, as a global job does on a new node.
func (r Record) noteResults(job *api.ServiceSpec, tasks runTasks) {
	for _, run := range r.payload.Runs {
		completed := completedSlots(job, tasks[run.Iteration])
		if uint64(len(completed)) >= max(run.Completions, 1) {
			succeed(run, job, completed)
		} else if run.State == jobpb.Run_SUCCEEDED {
			run.State = jobpb.Run_FAILED
			run.CompletedAt = nil
		}
	}
}

// succeed takes the digest from the tasks, because a retry has the spec that the job had at that time.
func succeed(run *jobpb.Run, job *api.ServiceSpec, completed []*api.Task) {
	at := timestamppb.New(lastCompletion(completed))
	if proto.Equal(run.CompletedAt, at) {
		return // this success is already recorded
	}
	run.State = jobpb.Run_SUCCEEDED
	run.CompletedAt = at
	run.SpecDigest = completedDigest(job, completed)
	if !model.IsGlobal(job) {
		run.Completions = uint64(len(completed))
	}
}

func lastCompletion(completed []*api.Task) time.Time {
	var last time.Time
	for _, t := range completed {
		if at := t.GetStatus().GetTimestamp().AsTime(); at.After(last) {
			last = at
		}
	}
	return last
}

// completedSlots returns one completed task for each slot of a run, or nil if a slot has only other tasks.
func completedSlots(job *api.ServiceSpec, tasks []*api.Task) []*api.Task {
	type slot struct {
		number uint64
		node   string
	}
	all := map[slot]bool{}
	completed := map[slot]*api.Task{}
	for _, t := range tasks {
		at := slot{number: t.GetSlot()}
		if model.IsGlobal(job) {
			at.node = t.GetNodeId()
		}
		all[at] = true
		if t.GetStatus().GetState() == api.TaskState_COMPLETE && t.GetDesiredState() != api.TaskState_REMOVE {
			completed[at] = t
		}
	}
	if len(completed) < len(all) {
		return nil
	}
	return slices.Collect(maps.Values(completed))
}

// AtWork reports whether a process of a job's current run may be running. Its task is STARTING until a health check
// passes, and its node may be cut off.
func AtWork(s *store.Snapshot, job *api.Service) bool {
	return slices.ContainsFunc(tasksByRun(s, job)[iterationOf(job)], func(t *api.Task) bool {
		switch t.GetStatus().GetState() {
		case api.TaskState_STARTING, api.TaskState_RUNNING:
			return model.Wanted(t.GetDesiredState())
		default:
			return false
		}
	})
}
