package orchestrator_test

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/service/completion"
	"skep/manager/allocator"
	"skep/manager/orchestrator"
	"skep/manager/scheduler"
	"skep/model"
	"skep/store"
	"skep/store/loop/looptest"
)

// editJob changes the spec of the job migrate without a new run.
func editJob(t *testing.T, c *looptest.Cluster, edit func(*api.ServiceSpec)) {
	t.Helper()
	c.Do(t, func(tx *store.Tx) error {
		svc, _ := tx.Services.Get("migrate")
		spec := proto.CloneOf(svc.Spec)
		edit(spec)
		return tx.Update(model.Updated(svc, spec, false, tx.Now()))
	})
}

// jobInSecondRun returns a stack's job that has succeeded with the image old. Its task on n1 runs the image new.
func jobInSecondRun(t *testing.T, options string) (*looptest.Cluster, *api.Task) {
	t.Helper()
	c := looptest.New(orchestrator.Loop(), allocator.Loop(), scheduler.Loop())
	c.Draw(t, "node n1\nservice migrate image=old delay=0s "+options)
	editJob(t, c, func(spec *api.ServiceSpec) { spec.Annotations.Labels = map[string]string{model.StackLabel: "app"} })
	for c.Settle(t); len(unended(c)) > 0; c.Settle(t) {
		c.Report(t, unended(c)[0].Id, api.TaskState_COMPLETE)
	}
	c.Draw(t, "service migrate image=new")
	c.Settle(t)
	task := unended(c)[0]
	c.Report(t, task.Id, api.TaskState_RUNNING)
	return c, task
}

func unended(c *looptest.Cluster) []*api.Task {
	return slices.DeleteFunc(c.Tasks(), func(task *api.Task) bool {
		return !model.Wanted(task.DesiredState) || model.Terminal(task.GetStatus().GetState())
	})
}

func TestRolledBackJobStartsNoTask(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		options, event string
		wantIteration  uint64
	}{
		"it completes":           {"mode=job:1/1 restart=none", "task %s COMPLETE", 1},
		"it fails for good":      {"mode=job:1/1 restart=none", "task %s FAILED", 1},
		"it would be retried":    {"mode=job:1/1 restart=on-failure", "task %s FAILED", 0},
		"its node is drained":    {"mode=job:1/1 restart=none", "node n2\nnode n1 availability=drain%.0s", 0},
		"its node is removed":    {"mode=job:1/1 restart=none", "node n2\nnode n1 state=down\nsettle\nremove node n1%.0s", 0},
		"its node was cut off":   {"mode=job:1/1 restart=none", "node n2\nnode n1 state=down\nsettle\nnode n1 state=ready\nsettle\ntask %s COMPLETE", 1},
		"its node reboots":       {"mode=job:1/1 restart=none", "node n1 state=down\nsettle\nnode n1 state=ready\nsettle\ntask %s FAILED", 0},
		"it has further parts":   {"mode=job:2/1 restart=none", "task %s COMPLETE", 0},
		"a global one completes": {"mode=global-job restart=on-failure", "task %s COMPLETE", 1},
		"a global one fails":     {"mode=global-job restart=on-failure", "task %s FAILED", 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, task := jobInSecondRun(t, test.options)
			editJob(t, c, func(spec *api.ServiceSpec) { spec.Task.GetContainer().Image = "old" })
			c.Settle(t)
			c.Lead()
			c.Settle(t)
			if left := unended(c); len(left) != 1 || left[0].Id != task.Id {
				t.Fatalf("the rollback does not let task %s finish alone:\n%s", task.Id, c.Text())
			}
			c.Draw(t, fmt.Sprintf(test.event, task.Id))
			c.Settle(t)
			svc, _ := c.Store.Read().Services.Get("migrate")
			if got := svc.GetJobStatus().GetJobIteration().GetIndex(); got != test.wantIteration || len(unended(c)) > 0 {
				t.Errorf("the job is in iteration %d, want %d and no task to run:\n%s", got, test.wantIteration, c.Text())
			}
			oldRunCounts := completion.Of(c.Store.Read(), svc).SucceededWith(svc.Spec)
			if test.wantIteration == 0 && !oldRunCounts {
				t.Errorf("the first run is no longer the last successful one:\n%s", c.Text())
			}
		})
	}
}

func TestRollbackDoesNotCompleteASpecThatNeverRan(t *testing.T) {
	t.Parallel()
	c, task := jobInSecondRun(t, "mode=job:1/1 restart=on-failure")
	editJob(t, c, func(spec *api.ServiceSpec) { spec.Task.GetContainer().Image = "other" })
	c.Report(t, task.Id, api.TaskState_FAILED)
	c.Settle(t)
	if next := unended(c); len(next) != 1 || next[0].GetSpec().GetContainer().GetImage() != "other" {
		t.Errorf("the job does not run its spec:\n%s", c.Text())
	}
}

// A restore of a job's data changes its constraints without a new run.
func TestRunContinuesWithOtherConstraints(t *testing.T) {
	t.Parallel()
	c, task := jobInSecondRun(t, "mode=job:1/1 restart=on-failure")
	editJob(t, c, func(spec *api.ServiceSpec) {
		spec.Task.Placement = &api.Placement{Constraints: []string{"node.id==n1"}}
	})
	c.Report(t, task.Id, api.TaskState_FAILED)
	c.Settle(t)
	if next := unended(c); len(next) != 1 || next[0].GetSpec().GetContainer().GetImage() != "new" {
		t.Errorf("the failed task is not retried:\n%s", c.Text())
	}
}
