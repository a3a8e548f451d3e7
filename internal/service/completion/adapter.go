package completion

import (
	"cmp"
	"maps"
	"slices"

	"skep/api"
	"skep/internal/state/jobpb"
	"skep/model"
)

// This file derives a record that is missing or stale. Without a record, a run is rolled back if one of its tasks has
// another spec than the job, and the job has returned from every run above its iteration.

// stale reports whether a job has changed since its record was written. Comparing the digests also detects a release
// that encodes specs differently, whose digests would match no spec.
func stale(stored *jobpb.Runs, job *api.Service) bool {
	return stored.Iteration != iterationOf(job) ||
		stored.SpecVersion != job.GetSpecVersion().GetIndex() ||
		stored.SpecDigest != specDigest(job.GetSpec())
}

// derive returns the record that a job's tasks imply.
func derive(job *api.Service, tasks runTasks) Record {
	current := newRun(job)
	runs := []*jobpb.Run{current}
	for iteration := range tasks {
		switch {
		case iteration < current.Iteration:
			runs = append(runs, &jobpb.Run{Iteration: iteration, State: jobpb.Run_FAILED})
		case iteration > current.Iteration:
			runs = append(runs, &jobpb.Run{Iteration: iteration, State: jobpb.Run_ABANDONED})
		}
	}
	slices.SortFunc(runs, func(a, b *jobpb.Run) int { return cmp.Compare(a.Iteration, b.Iteration) })
	r := newRecord(job, runs)
	r.noteResults(job.GetSpec(), tasks)
	if current.State == jobpb.Run_SUCCEEDED || !showsRollback(job, tasks) {
		return r
	}
	current.SpecDigest = ""
	if r.SucceededWith(job.GetSpec()) {
		current.State = jobpb.Run_ABANDONED
	}
	return r
}

// signalRollback makes the spec of a job differ from that of its abandoned run, if it does not yet, so that
// derive recognizes the rollback.
func signalRollback(job *api.Service, tasks runTasks) {
	if showsRollback(job, tasks) {
		return
	}
	job.Spec = model.Shallow(job.Spec)
	job.Spec.Task = model.Shallow(job.Spec.Task)
	job.Spec.Task.ForceUpdate++
}

func showsRollback(job *api.Service, tasks runTasks) bool {
	return slices.ContainsFunc(tasks[iterationOf(job)], func(t *api.Task) bool { return hasOtherWork(job, t) })
}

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
