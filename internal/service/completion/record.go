package completion

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/jobpb"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// Record refers to the decoded runs of one job. A change to it is stored only by [Record.Plan]. The zero value has no runs.
type Record struct{ payload *jobpb.Runs }

// Recorded reports whether spec is a job that deploys run. Only those have a record.
func Recorded(spec *api.ServiceSpec) bool {
	if state.Scheduled(spec) || state.IsOneOff(spec) {
		return false
	}
	return model.Job(spec) && spec.GetAnnotations().GetLabels()[model.StackLabel] != ""
}

// Of returns the record of a service, which is empty unless the service is [Recorded].
func Of(s *store.Snapshot, job *api.Service) Record {
	if !Recorded(job.GetSpec()) {
		return Record{}
	}
	return read(s, job, tasksByRun(s, job))
}

// read includes a success that the agents have reported and the orchestrator has yet to store.
func read(s *store.Snapshot, job *api.Service, tasks runTasks) Record {
	stored, exists := collection.StackJobs().Get(s, state.StackJobID(job.GetId()))
	if !exists || stale(stored, job) {
		return derive(job, tasks)
	}
	r := Record{stored}
	r.noteResults(job.GetSpec(), tasks)
	return r
}

// Run returns the run of an iteration, or nil.
func (r Record) Run(iteration uint64) *jobpb.Run {
	for _, run := range r.payload.GetRuns() {
		if run.Iteration == iteration {
			return run
		}
	}
	return nil
}

// Current returns the run of the job's iteration.
func (r Record) Current() *jobpb.Run { return r.Run(r.payload.GetIteration()) }

// LastSuccess returns the newest run that has succeeded, or nil.
func (r Record) LastSuccess() *jobpb.Run {
	for _, run := range slices.Backward(r.payload.GetRuns()) {
		if run.State == jobpb.Run_SUCCEEDED {
			return run
		}
	}
	return nil
}

// SucceededWith reports whether the last successful run had the given spec.
func (r Record) SucceededWith(spec *api.ServiceSpec) bool {
	return Recorded(spec) && r.LastSuccess().GetSpecDigest() == specDigest(spec)
}

// ReturnsWith reports whether spec is that of the last successful run, and another run has begun since.
func (r Record) ReturnsWith(spec *api.ServiceSpec) bool {
	return r.SucceededWith(spec) && r.LastSuccess() != r.Current()
}

// Abandoned reports whether the current run is abandoned, and so must start no task.
func (r Record) Abandoned() bool { return r.Current().GetState() == jobpb.Run_ABANDONED }

// AbandonedJob returns the ID of a job, if resource is its record and its current run is abandoned.
func AbandonedJob(resource *api.Resource) (serviceID string, ok bool) {
	stored, _ := state.StackJobOf(resource)
	return stored.GetServiceId(), Record{stored}.Abandoned()
}

// RunsJobSpec reports whether the current run does the work of the job's spec. After a rollback, it may not.
func (r Record) RunsJobSpec() bool {
	return !r.Abandoned() && r.Current().GetSpecDigest() == r.payload.GetSpecDigest()
}

// Return makes the last successful run the current one, and returns the job's new status. That run must exist.
func (r Record) Return(job *api.Service) *api.JobStatus {
	iteration := r.LastSuccess().Iteration
	r.payload.Iteration = iteration
	for _, run := range r.payload.Runs {
		if run.Iteration > iteration {
			run.State = jobpb.Run_ABANDONED
		}
	}
	return &api.JobStatus{JobIteration: &api.Version{Index: iteration}, LastExecution: job.GetJobStatus().GetLastExecution()}
}

// Plan stores the record from a control loop, unless it is unchanged.
func (r Record) Plan(s *store.Snapshot, out collection.Writer) {
	stored, _ := collection.StackJobs().Get(s, state.StackJobID(r.payload.GetServiceId()))
	if !proto.Equal(stored, r.payload) {
		_ = collection.StackJobs().Plan(s, out, r.payload) // its text is valid UTF-8, so it can be encoded
	}
}

// newRecord returns a record of the given runs that is up to date for job.
func newRecord(job *api.Service, runs []*jobpb.Run) Record {
	return Record{&jobpb.Runs{
		ServiceId:   job.GetId(),
		Iteration:   iterationOf(job),
		SpecVersion: job.GetSpecVersion().GetIndex(),
		SpecDigest:  specDigest(job.GetSpec()),
		Runs:        runs,
	}}
}

// newRun returns the run that job begins in its iteration.
func newRun(job *api.Service) *jobpb.Run {
	return &jobpb.Run{
		Iteration:   iterationOf(job),
		State:       jobpb.Run_RUNNING,
		SpecDigest:  specDigest(job.GetSpec()),
		Completions: job.GetSpec().GetReplicatedJob().GetTotalCompletions(),
	}
}

func iterationOf(job *api.Service) uint64 { return job.GetJobStatus().GetJobIteration().GetIndex() }
