package apply

import (
	"skep/api"
	"skep/api/skep"
	"skep/internal/service/completion"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// SkipsOneShot reports whether a rollback leaves a service alone, because writing it would run a migration
// again. If so, it records that. An existing job is written, since that is possible without a run.
func (d *Deployment) SkipsOneShot(s *skep.StackService) bool {
	job := model.Job(s.Spec) && !state.Scheduled(s.Spec)
	if !d.Options.Rollback || !job && !s.AwaitedToComplete {
		return false
	}
	snapshot, name := d.store.Read(), s.Spec.Annotations.Name
	old, exists := snapshot.Services.Named(name)
	note := "it is not created again, because that would run it"
	if exists {
		sameKindOfJob := job && model.ModeName(old.Spec) == model.ModeName(s.Spec)
		if sameKindOfJob {
			return false
		}
		if !d.owns(old.GetSpec().GetAnnotations()) || runsAgain(snapshot, old) {
			return false
		}
		note = "it runs only once, and stays as it is"
	}
	remark.AddNotes(d.Record(store.KindService, name, skep.StackChange_NONE), remark.OneShot, note)
	return true
}

// runsAgain reports whether a one-shot service would go on running the spec that it has.
func runsAgain(s *store.Snapshot, v *api.Service) bool {
	status := lookup.Convergence(s, v)
	policy := v.GetSpec().GetTask().GetRestart()
	restarts := policy == nil || policy.Condition != api.RestartPolicy_NONE
	return restarts && status.Completed < status.Desired
}

// withoutRun changes what a rollback does to an existing job.
func withoutRun(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec, change *skep.StackChange) {
	switch {
	case abandonsRun(s, old, spec):
		change.Action = skep.StackChange_UPDATE
		remark.AddNotes(change, remark.OneShot, "the job's running tasks may finish, and no other task starts")
	case change.Action == skep.StackChange_UPDATE:
		remark.AddNotes(change, remark.JobRun, "the job gets its earlier spec, and no new run starts")
	default:
		change.Action = skep.StackChange_NONE
	}
}

// abandonsRun reports whether a rollback to spec returns a job from an unfinished run to its last successful one.
func abandonsRun(s *store.Snapshot, job *api.Service, spec *api.ServiceSpec) bool {
	record := completion.Of(s, job)
	if !record.RunsJobSpec() || !record.ReturnsWith(spec) {
		return false
	}
	status := lookup.Convergence(s, job)
	return status.Completed+status.GivenUp < status.Desired
}

// runsItsSpec reports whether a job has a running task that no rollback has left behind.
func runsItsSpec(s *store.Snapshot, job *api.Service) bool {
	return completion.AtWork(s, job) && completion.Of(s, job).RunsJobSpec()
}

// intent returns what the write of a change does to the runs of a job.
func (d *Deployment) intent(change *skep.StackChange) completion.Intent {
	switch {
	case d.Options.Rollback:
		return completion.Rollback
	case change.Rerun:
		return completion.Rerun
	default:
		return completion.Deploy
	}
}
