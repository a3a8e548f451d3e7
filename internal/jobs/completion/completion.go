package completion

import (
	"context"
	"iter"
	"maps"
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// slot is one completion of a run.
type slot struct {
	iteration, number uint64
	node              string
}

// Last returns the completed tasks of the newest run in which every slot has completed. It returns none for a
// job that no deploy runs.
func Last(job *api.ServiceSpec, tasks iter.Seq[*api.Task]) []*api.Task {
	if !model.Job(job) || state.Scheduled(job) || job.GetAnnotations().GetLabels()[model.StackLabel] == "" {
		return nil
	}
	slots := map[slot]*api.Task{} // nil while the slot has no completed task
	for t := range tasks {
		at := slot{iteration: t.GetJobIteration().GetIndex(), number: t.GetSlot()}
		if model.IsGlobal(job) {
			at.node = t.GetNodeId()
		}
		if t.GetStatus().GetState() == api.TaskState_COMPLETE && t.GetDesiredState() != api.TaskState_REMOVE {
			slots[at] = t
		} else if _, known := slots[at]; !known {
			slots[at] = nil
		}
	}
	runs := map[uint64][]*api.Task{}
	for at, t := range slots {
		runs[at.iteration] = append(runs[at.iteration], t)
	}
	for _, iteration := range slices.Backward(slices.Sorted(maps.Keys(runs))) {
		if !slices.Contains(runs[iteration], nil) {
			return runs[iteration]
		}
	}
	return nil
}

// Find returns the iteration of a job's last successful run, if that had the given spec.
func Find(job *api.ServiceSpec, tasks iter.Seq[*api.Task]) (iteration uint64, found bool) {
	run := Last(job, tasks)
	if replicated := job.GetReplicatedJob(); len(run) == 0 || replicated != nil && replicated.TotalCompletions != uint64(len(run)) {
		return 0, false
	}
	for _, t := range run {
		ran := model.Shallow(t.GetSpec())
		ran.ForceUpdate = job.GetTask().GetForceUpdate()
		if !model.SameTask(ran, job.GetTask()) || !maps.Equal(t.GetServiceAnnotations().GetLabels(), job.GetAnnotations().GetLabels()) {
			return 0, false
		}
	}
	return run[0].GetJobIteration().GetIndex(), true
}

// RolledBack reports whether a rollback has given a job another spec since its present run began.
func RolledBack(job *api.Service, tasks iter.Seq[*api.Task]) bool {
	for t := range tasks {
		if t.GetJobIteration().GetIndex() == iterationOf(job) && hasOtherWork(job, t) {
			return true
		}
	}
	return false
}

// FindEarlier is like [Find], but considers only the runs before the present one.
func FindEarlier(job *api.Service, spec *api.ServiceSpec, tasks iter.Seq[*api.Task]) (iteration uint64, found bool) {
	earlier := slices.DeleteFunc(slices.Collect(tasks), func(t *api.Task) bool {
		return t.GetJobIteration().GetIndex() >= iterationOf(job)
	})
	return Find(spec, slices.Values(earlier))
}

func iterationOf(job *api.Service) uint64 { return job.GetJobStatus().GetJobIteration().GetIndex() }

// hasOtherWork reports whether t comes from another spec than job has. The placement does not count, because a restore
// changes it during a run.
func hasOtherWork(job *api.Service, t *api.Task) bool {
	if t.GetSpecVersion().GetIndex() == job.GetSpecVersion().GetIndex() {
		return false
	}
	spec, own := job.GetSpec(), model.Shallow(t.GetSpec())
	own.Placement = spec.GetTask().GetPlacement()
	allocated := t.GetServiceAnnotations() != nil
	otherLabels := allocated && !maps.Equal(t.GetServiceAnnotations().GetLabels(), spec.GetAnnotations().GetLabels())
	return otherLabels || !model.SameTask(own, spec.GetTask())
}

// Next returns the iteration of a new run. After a reuse, tasks of higher iterations may remain.
func Next(job *api.Service, tasks iter.Seq[*api.Task]) uint64 {
	last := iterationOf(job)
	for t := range tasks {
		last = max(last, t.GetJobIteration().GetIndex())
	}
	return last + 1
}

type reuseKey struct{}

// WithReuse returns a context in which an update of a job reuses the run that [Find] returns.
func WithReuse(ctx context.Context) context.Context { return context.WithValue(ctx, reuseKey{}, true) }

// Reuses reports whether ctx comes from [WithReuse].
func Reuses(ctx context.Context) bool { return ctx.Value(reuseKey{}) != nil }
