package oneoff

import (
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/store/loop/looptest"
)

// prepared returns a cluster with a held job whose task t1 is ready.
func prepared(t *testing.T) *looptest.Cluster {
	t.Helper()
	c := abandoned(t, "node.role==worker", func(job *api.ServiceSpec) { hold(job, &skep.TaskStreams{Stdin: true}) })
	wantJobAfter(t, c, 2*time.Hour, true) // a pull may take long
	c.Report(t, "t1", api.TaskState_READY)
	c.Lead()
	wantJobAfter(t, c, holdFor-time.Minute, true)
	wantOnlyTask(t, c, api.TaskState_READY)
	return c
}

func start(t *testing.T, c *looptest.Cluster, task string) error {
	t.Helper()
	request := &skep.StartHeldJobRequest{ServiceId: "job", TaskId: task}
	_, err := HeldJobs{Server: &Server{Store: c.Store}}.StartHeldJob(t.Context(), request)
	c.Settle(t)
	return err
}

func wantOnlyTask(t *testing.T, c *looptest.Cluster, desired api.TaskState) {
	t.Helper()
	if tasks := c.Tasks(); len(tasks) != 1 || tasks[0].GetDesiredState() != desired {
		t.Fatalf("want one task with desired state %v:\n%s", desired, c.Text())
	}
}

func TestHeldJobStartsOnlyWhenAsked(t *testing.T) {
	t.Parallel()
	c := prepared(t)
	if err := start(t, c, "other"); model.KindOf(err) != model.NotFound {
		t.Errorf("starting another task got %v", err)
	}
	wantOnlyTask(t, c, api.TaskState_READY)
	for range 2 {
		if err := start(t, c, "t1"); err != nil {
			t.Fatal(err)
		}
		wantJobAfter(t, c, 24*time.Hour, true)
		wantOnlyTask(t, c, api.TaskState_COMPLETE)
	}
}

func TestHeldJobWithoutCallerIsRemoved(t *testing.T) {
	t.Parallel()
	wantJobAfter(t, prepared(t), 2*time.Minute, false)
}

func TestHeldTaskIsNotReplaced(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*testing.T, *looptest.Cluster){
		"rejected": func(t *testing.T, c *looptest.Cluster) { c.Report(t, "t1", api.TaskState_REJECTED) },
		"drained": func(t *testing.T, c *looptest.Cluster) {
			c.Draw(t, "node "+c.Tasks()[0].GetNodeId()+" availability=drain")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := prepared(t)
			end(t, c)
			c.Settle(t)
			if err := start(t, c, "t1"); model.KindOf(err) != model.Precondition {
				t.Errorf("the start got %v\n%s", err, c.Text())
			}
			if tasks := c.Tasks(); len(tasks) != 1 {
				t.Errorf("the job has %d tasks:\n%s", len(tasks), c.Text())
			}
			wantJobAfter(t, c, keepFor+time.Minute, false)
		})
	}
}

func TestJobIsNotHeldWhereNoNodeCanAttach(t *testing.T) {
	t.Parallel()
	c := looptest.New()
	c.Draw(t, "node a")
	task := parseSpec(t, `task { container { image: "x" } }`).GetTask()
	err := placeForAttach(c.Store.Read(), task, false)
	if model.KindOf(err) != model.Unimplemented || !strings.HasPrefix(err.Error(), "node a: ") {
		t.Errorf("got %v", err)
	}
	constrain(task, "node.id==absent")
	if err := placeForAttach(c.Store.Read(), task, false); err != nil {
		t.Errorf("a task that must wait for a node got %v", err)
	}
}
