package manager

import (
	"testing"

	"github.com/gogo/protobuf/types"
	"github.com/moby/swarmkit/v2/api"
)

// job returns a job spec that retries failed tasks immediately, up to attempts times.
func job(name string, attempts uint64) *api.ServiceSpec {
	spec := service(name, 0)
	spec.Task.Restart = &api.RestartPolicy{Condition: api.RestartOnFailure, Delay: &types.Duration{}, MaxAttempts: attempts}
	return spec
}

// inState returns the tasks of the job's current iteration that are in state.
func (m *swarmd) inState(t *testing.T, job *api.Service, state api.TaskState) (out []*api.Task) {
	t.Helper()
	for _, task := range m.tasks(t, job.ID) {
		if task.Status.State == state && task.JobIteration.Index == job.JobStatus.JobIteration.Index {
			out = append(out, task)
		}
	}
	return out
}

func TestReplicatedJob(t *testing.T) {
	t.Parallel()
	m := start(t)
	w := m.worker(t, "worker")
	spec := job("sums", 0)
	spec.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: 2, TotalCompletions: 5}}
	sums := m.create(t, spec)
	for run := range 2 {
		for done := 0; done < 5; done += 2 {
			m.until(t, "two tasks run, or the last one", func() bool {
				return len(m.inState(t, sums, api.TaskStateCompleted)) == done && len(m.inState(t, sums, api.TaskStateRunning)) == min(2, 5-done)
			})
			for _, task := range m.inState(t, sums, api.TaskStateRunning) {
				w.executor.complete(task.ID)
			}
		}
		m.until(t, "all have completed", func() bool { return len(m.inState(t, sums, api.TaskStateCompleted)) == 5 })
		slots := map[uint64]bool{}
		for _, task := range m.inState(t, sums, api.TaskStateCompleted) {
			slots[task.Slot] = true
		}
		if len(slots) != 5 {
			t.Errorf("run %d: the five completed in %d slots", run, len(slots))
		}
		if got := must(m.ListServiceStatuses(m.ctx, &api.ListServiceStatusesRequest{Services: []string{sums.ID}}))(t).Statuses[0]; got.CompletedTasks != 5 || got.RunningTasks != 0 {
			t.Errorf("run %d: the status is %v, want 5 completed and none running", run, got)
		}
		// Updating a job runs it again.
		before := sums.JobStatus.JobIteration.Index
		if sums = m.update(t, sums.ID, func(*api.ServiceSpec) {}); sums.JobStatus.JobIteration.Index != before+1 {
			t.Errorf("job iteration is %d after an update, was %d", sums.JobStatus.JobIteration.Index, before)
		}
	}
	w.undisturbed(t)
}

func TestJobMaxAttempts(t *testing.T) {
	t.Parallel()
	m := start(t)
	w := m.worker(t, "worker")
	spec := job("fails", 2)
	spec.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: 1, TotalCompletions: 1}}
	fails := m.create(t, spec)
	for try := range 3 {
		m.until(t, "an attempt starts", func() bool {
			return len(m.inState(t, fails, api.TaskStateFailed)) == try && len(m.inState(t, fails, api.TaskStateRunning)) == 1
		})
		w.executor.fail(m.inState(t, fails, api.TaskStateRunning)[0].ID)
	}
	m.until(t, "the job stops retrying", func() bool {
		for _, task := range m.tasks(t, fails.ID) {
			if task.Status.State != api.TaskStateFailed || task.DesiredState != api.TaskStateShutdown {
				return false
			}
		}
		return len(m.tasks(t, fails.ID)) == 3
	})
	w.undisturbed(t)
}

func TestGlobalJob(t *testing.T) {
	t.Parallel()
	m := start(t)
	workers := []*worker{m.worker(t, "one"), m.worker(t, "two")}
	spec := job("clean", 0)
	spec.Mode = &api.ServiceSpec_GlobalJob{GlobalJob: &api.GlobalJob{}}
	clean := m.create(t, spec)
	completeOn := func(w *worker) {
		var id string
		m.until(t, "it runs on a node", func() bool {
			for _, task := range m.inState(t, clean, api.TaskStateRunning) {
				if task.NodeID == w.id {
					id = task.ID
				}
			}
			return id != ""
		})
		w.executor.complete(id)
	}
	completeOn(workers[0])
	completeOn(workers[1])
	m.until(t, "it has completed on both", func() bool { return len(m.inState(t, clean, api.TaskStateCompleted)) == 2 })
	// The job also runs on a node that joins later.
	workers = append(workers, m.worker(t, "three"))
	completeOn(workers[2])
	m.until(t, "it has completed on all three", func() bool { return len(m.inState(t, clean, api.TaskStateCompleted)) == 3 })
	if got := len(m.tasks(t, clean.ID)); got != 3 {
		t.Errorf("there are %d tasks, want one for each node", got)
	}
	for _, w := range workers {
		w.undisturbed(t)
	}
}
