package completion

import (
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/jobpb"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// Create records the first run of a new service, if that is a stack's job.
func Create(tx *store.Tx, job *api.Service) error {
	if !Recorded(job.GetSpec()) {
		return nil
	}
	return put(tx, job, []*jobpb.Run{newRun(job)})
}

// Update decides which run a job is in after an update, and records it. It modifies job, which the caller must then
// write in place of old. runsAgain is false for a change that needs no new run; see [model.RunsAgain].
func Update(tx *store.Tx, old, job *api.Service, intent Intent, runsAgain bool) error {
	if !model.Job(job.GetSpec()) || state.Scheduled(job.GetSpec()) {
		return nil
	}
	tasks := tasksByRun(tx.Snapshot, old)
	r := read(tx.Snapshot, old, tasks)
	r.forgetRunsWithout(tasks)
	switch {
	case intent == Rollback:
		r.rollBack(tx.Snapshot, job, tasks)
	case intent == Deploy && r.SucceededWith(job.GetSpec()):
		job.JobStatus = r.Return(job)
	case !runsAgain:
		r.amend(job)
	default:
		r.begin(job, timestamppb.New(tx.Now()))
	}
	if !Recorded(job.GetSpec()) {
		return nil
	}
	return put(tx, job, r.payload.Runs)
}

func (r Record) forgetRunsWithout(tasks runTasks) {
	current := r.Current()
	r.payload.Runs = slices.DeleteFunc(r.payload.Runs, func(run *jobpb.Run) bool {
		return run != current && len(tasks[run.Iteration]) == 0
	})
}

// begin replaces every unfinished run with a new one.
func (r Record) begin(job *api.Service, now *timestamppb.Timestamp) {
	for _, run := range r.payload.Runs {
		if run.State != jobpb.Run_SUCCEEDED {
			run.State = jobpb.Run_FAILED
		}
	}
	newest := r.payload.Runs[len(r.payload.Runs)-1]
	job.JobStatus = &api.JobStatus{JobIteration: &api.Version{Index: newest.Iteration + 1}, LastExecution: now}
	r.payload.Runs = append(r.payload.Runs, newRun(job))
}

func (r Record) amend(job *api.Service) {
	if run := r.Current(); run.State == jobpb.Run_RUNNING && r.RunsJobSpec() {
		run.SpecDigest = specDigest(job.GetSpec())
	}
}

func (r Record) rollBack(s *store.Snapshot, job *api.Service, tasks runTasks) {
	run := r.Current()
	if r.Abandoned() { // this rollback replaces an earlier one
		run.State = jobpb.Run_RUNNING
	}
	before := proto.CloneOf(run)
	// A spec with more completions makes even a successful run unfinished, so the job must return from that too.
	run.Completions = job.GetSpec().GetReplicatedJob().GetTotalCompletions()
	r.noteResults(job.GetSpec(), tasks)
	if !r.ReturnsWith(job.GetSpec()) {
		if before.State == jobpb.Run_SUCCEEDED { // otherwise an older success would become the last one
			run.Completions = before.Completions
			r.noteResults(job.GetSpec(), tasks)
		}
		return
	}
	if !AtWork(s, job) {
		job.JobStatus = r.Return(job)
		return
	}
	// Returning now would stop a migration halfway. The orchestrator returns once the tasks have ended.
	run.State = jobpb.Run_ABANDONED
	signalRollback(job, tasks)
}

func put(tx *store.Tx, job *api.Service, runs []*jobpb.Run) error {
	return collection.StackJobs().Put(tx, newRecord(job, runs).payload)
}
