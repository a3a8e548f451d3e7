package dryrun_test

import (
	"slices"
	"testing"

	"skep/api"
	"skep/internal/stack/dryrun"
	"skep/internal/stack/stacktest"
)

func TestOnlyFollowedServicesRunAndOnlyInTheFork(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	run := dryrun.NewRun(f.Store.Read(), f.Now())
	defer run.Close()
	create := func(name string) string {
		created, err := f.Control(run.Store).CreateService(t.Context(), &api.CreateServiceRequest{Spec: stacktest.ContainerService(name, "web", 1)})
		if err != nil {
			t.Fatal(err)
		}
		return created.Service.Id
	}
	server, oneShot, ignored := create("server"), create("one-shot"), create("ignored")
	run.Follow(server, false)
	run.Follow(oneShot, true)
	if err := run.Settle(t.Context()); err != nil {
		t.Fatal(err)
	}

	for id, want := range map[string]api.TaskState{server: api.TaskState_RUNNING, oneShot: api.TaskState_COMPLETE, ignored: api.TaskState_ASSIGNED} {
		tasks := slices.Collect(run.Store.Read().TasksOf(id))
		if !slices.ContainsFunc(tasks, func(task *api.Task) bool { return task.Status.State == want }) {
			t.Errorf("got the tasks %v, want one that is %v", tasks, want)
		}
		if _, leaked := f.Store.Read().Services.Get(id); leaked {
			t.Errorf("service %s has reached the original store", id)
		}
	}
}
