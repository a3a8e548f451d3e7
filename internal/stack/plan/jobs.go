package plan

import (
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/project/compose"
	"skep/internal/service/completion"
	"skep/internal/stack/apply"
	"skep/internal/stack/lookup"
	"skep/internal/stack/remark"
	"skep/internal/stack/specdiff"
	"skep/internal/state"
)

// This file decides which completed jobs have to run again, such as a migration whose spec is the same in each release.

// jobReview decides which jobs must run again. Its input is a first prediction, made without any reruns.
type jobReview struct {
	*Prediction
	stack    string
	declared map[string]*skep.StackService
	changes  map[string]*skep.StackChange
	// awaiting maps each job to the services that wait for the job to complete.
	awaiting map[string][]string
	// due maps each job that has to run again to the reason.
	due map[string]string
}

// dueJobs returns the reason for each awaited job that has to run again, by name. A rollback or an undo runs none.
func dueJobs(r *apply.Request, p *Prediction) map[string]string {
	if r.Options.Rollback || HasFaults(p.Plan) {
		return nil
	}
	j := jobReview{
		Prediction: p, stack: r.Options.Name, changes: serviceChanges(p.Plan.Changes),
		declared: map[string]*skep.StackService{}, awaiting: map[string][]string{}, due: map[string]string{},
	}
	for _, s := range r.Services {
		j.declared[s.Spec.Annotations.Name] = s
		for _, d := range s.DependsOn {
			if d.Condition == string(compose.Completed) {
				j.awaiting[d.Service] = append(j.awaiting[d.Service], s.Spec.Annotations.Name)
			}
		}
	}
	// If a job runs again, so do the jobs that it waits for. Those jobs are in earlier stages, so visit the last stage
	// first.
	lastFirst := slices.SortedStableFunc(slices.Values(r.Services), func(a, b *skep.StackService) int { return int(b.Stage) - int(a.Stage) })
	for _, s := range lastFirst {
		if reason := j.reason(s); reason != "" {
			j.due[s.Spec.Annotations.Name] = reason
		}
	}
	return j.due
}

// reason returns why a service is a job that has to run again, or "".
func (j jobReview) reason(job *skep.StackService) string {
	name := job.Spec.Annotations.Name
	completedAt, skipped := j.skippedRun(name)
	awaited := job.AwaitedToComplete || len(j.awaiting[name]) > 0
	if !skipped || !awaited {
		return ""
	}
	if volume := j.newVolume(name, map[string]bool{}); volume != "" {
		return claims.DataName(volume) + " is new"
	}
	if job.FilesChangedAt != nil && job.FilesChangedAt.AsTime().After(completedAt) {
		return "its mounted files have changed"
	}
	for _, other := range j.awaiting[name] {
		if j.getsNewTasks(other) {
			return other + " awaits it and gets new tasks"
		}
	}
	if j.hasPendingRerun(name, completedAt) {
		return "the last deploy ended before it had run"
	}
	return ""
}

// skippedRun returns when a job last succeeded, and whether the predicted deploy would skip the job because of that
// success. An unchanged job is skipped unless it is running. A changed job is skipped if it has succeeded with the new
// spec.
func (j jobReview) skippedRun(name string) (completedAt time.Time, skipped bool) {
	old, exists := j.Before.Services.Named(name)
	if !exists || j.services[name] == nil {
		return completedAt, false
	}
	record := completion.Of(j.Before, old)
	success := record.LastSuccess()
	if success == nil {
		return completedAt, false
	}
	completedAt = success.CompletedAt.AsTime()
	if j.changes[name].GetAction() != skep.StackChange_NONE {
		return completedAt, record.SucceededWith(j.services[name].Spec)
	}
	// The job is unchanged. Its last success counts even if a rollback has given it another spec since.
	running := record.RunsJobSpec() && slices.ContainsFunc(slices.Collect(j.Before.TasksOf(old.Id)), lookup.Live)
	return completedAt, !running
}

// getsNewTasks reports whether the deployment creates a service, replaces its tasks, or runs it again.
func (j jobReview) getsNewTasks(name string) bool {
	if _, skipped := j.skippedRun(name); skipped {
		return j.due[name] != ""
	}
	return replacesTasks(j.changes[name])
}

// replacesTasks reports whether a change of a service, which may be nil, gives it new tasks.
func replacesTasks(c *skep.StackChange) bool {
	changesTask := slices.ContainsFunc(c.GetFields(), func(f *skep.FieldChange) bool {
		return specdiff.SectionOf(f.Path) == specdiff.SectionTask
	})
	return changesTask || len(c.GetReplaced()) > 0
}

// newVolume returns a volume or writable folder that is new to a service or to any of its direct or indirect dependencies,
// or "".
func (j jobReview) newVolume(name string, visited map[string]bool) string {
	if visited[name] || j.services[name] == nil {
		return ""
	}
	visited[name] = true
	old, _ := j.Before.Services.Named(name)
	for _, m := range lookup.MountsOf(j.services[name].Spec.GetTask()) {
		holdsData := isNamedVolume(m) || !m.Readonly && claims.KindOf(nil, m) == claims.Folder
		mounted := lookup.MountsSource(lookup.MountsOf(old.GetSpec().GetTask()), m.Source)
		if holdsData && !imagevolume.IsDisposable(m.Source) && (!mounted || j.getsFirstClaim(name, m.Source)) {
			return m.Source
		}
	}
	for _, d := range j.declared[name].GetDependsOn() {
		if volume := j.newVolume(d.Service, visited); volume != "" {
			return volume
		}
	}
	return ""
}

// getsFirstClaim reports whether a service starts new tasks, and a volume that had no current claim gets one. The volume
// is then new although the mount is unchanged, for example because the user has deleted the volume.
func (j jobReview) getsFirstClaim(service, volume string) bool {
	places := func(c *skep.VolumeClaim) bool { return c.Volume == volume && claims.StateOf(c).Places() }
	return j.changes[service].GetStarted() > 0 &&
		!slices.ContainsFunc(claims.List(j.Before), places) && slices.ContainsFunc(claims.List(j.After), places)
}

// hasPendingRerun reports whether the last deploy planned to run a job again, and no run has completed since. The original
// reason may no longer be visible: for example, that deploy added a volume to the database and then failed, so the volume
// is not new any more.
func (j jobReview) hasPendingRerun(name string, completedAt time.Time) bool {
	deploys := lookup.FileDeploysOf(j.Before, j.stack)
	if len(deploys) == 0 {
		return false
	}
	last := deploys[len(deploys)-1]
	pending := func(s *skep.DeployedService) bool {
		return s.Name == name && s.Rerun && (!s.Written || s.Failed)
	}
	return slices.ContainsFunc(last.Services, pending) && completedAt.Before(last.StartedAt.AsTime())
}

// reruns returns the due jobs that the deployment runs. A stack file only gets a warning.
func reruns(r *apply.Request, due map[string]string) []string {
	var names []string
	for _, spec := range r.Specs() {
		if name := spec.Annotations.Name; due[name] != "" && state.IsProject(spec) {
			names = append(names, name)
		}
	}
	return names
}

// explainJobs adds the reasons of the due jobs to the plan.
func explainJobs(plan *skep.StackPlan, due map[string]string) {
	for name, c := range serviceChanges(plan.Changes) {
		switch reason := due[name]; {
		case reason == "":
		case c.Rerun:
			remark.AddNotes(c, remark.JobRun, "the job runs again, because "+reason)
		default:
			remark.Add(c, remark.Remark{
				Code: remark.JobRun,
				Text: "the job does not run again, although " + reason,
				Next: "to run it, use 'swarmctl job run " + name + "'",
			})
		}
	}
}
