package completion_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/access/featuregate"
	"skep/internal/service/completion"
	"skep/internal/state"
	"skep/manager/allocator"
	"skep/manager/controlapi"
	"skep/manager/orchestrator"
	"skep/manager/scheduler"
	"skep/model"
	"skep/model/template"
	"skep/store"
	"skep/store/collection"
	"skep/store/loop/looptest"
)

const jobID = "migrate"

// swarm has one job of a stack, which is retried once. No reaper runs, so every task stays.
type swarm struct {
	*looptest.Cluster
	t       *testing.T
	control *controlapi.Server
}

// newSwarm creates the job with the image a.
func newSwarm(t *testing.T) swarm {
	c := looptest.New(orchestrator.Loop(), allocator.Loop(), scheduler.Loop())
	c.Draw(t, "node n1")
	control := controlapi.New(controlapi.Config{Store: c.Store, CheckTemplates: template.Check, NewID: func() string { return jobID }})
	_, err := control.CreateService(t.Context(), &api.CreateServiceRequest{Spec: &api.ServiceSpec{
		Annotations: &api.Annotations{Name: jobID, Labels: map[string]string{model.StackLabel: "app"}},
		Mode:        &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: 1, TotalCompletions: 1}},
		Task: &api.TaskSpec{
			Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "a"}},
			Restart: &api.RestartPolicy{Condition: api.RestartPolicy_ON_FAILURE, MaxAttempts: 1},
		},
	}})
	if err != nil {
		t.Fatal(err)
	}
	return swarm{c, t, control}
}

func (s swarm) job() *api.Service {
	job, _ := s.Store.Read().Services.Get(jobID)
	return job
}

func (s swarm) update(intent completion.Intent, edit func(*api.ServiceSpec)) {
	s.t.Helper()
	job := proto.CloneOf(s.job())
	edit(job.Spec)
	request := &api.UpdateServiceRequest{ServiceId: jobID, ServiceVersion: job.Meta.Version, Spec: job.Spec}
	if _, err := s.control.UpdateService(completion.WithIntent(s.t.Context(), intent), request); err != nil {
		s.t.Fatal(err)
	}
}

// report moves the tasks that are meant to run to a state.
func (s swarm) report(to api.TaskState) {
	for _, task := range s.Tasks() {
		if task.DesiredState == api.TaskState_COMPLETE && !model.Terminal(task.Status.State) {
			s.Report(s.t, task.Id, to)
		}
	}
}

// do takes one step without running the loops. An unknown step is a line for [looptest.Cluster.Draw].
func (s swarm) do(step string) {
	s.t.Helper()
	verb, image, _ := strings.Cut(step, " ")
	setImage := func(spec *api.ServiceSpec) { spec.Task.GetContainer().Image = image }
	switch verb {
	case "deploy":
		s.update(completion.Deploy, setImage)
	case "undo":
		s.update(completion.Rollback, setImage)
	case "update":
		s.update(completion.Rerun, setImage)
	case "restore":
		job := proto.CloneOf(s.job()) // a restore changes the pin in the store, without an update
		job.Spec.Task.Placement = &api.Placement{Constraints: []string{"node.id==n1"}}
		s.Do(s.t, func(tx *store.Tx) error { return tx.Update(job) })
	case "unstack":
		s.update(completion.Rerun, func(spec *api.ServiceSpec) { spec.Annotations.Labels = nil })
	case "start":
		s.report(api.TaskState_RUNNING)
	case "complete":
		s.report(api.TaskState_COMPLETE)
	case "fail":
		s.report(api.TaskState_FAILED)
	case "drain":
		s.Draw(s.t, "node n2\nnode n1 availability=drain")
	default:
		s.Draw(s.t, step)
	}
}

// settle runs the loops, stops unwanted tasks and waits out the restart delay.
func (s swarm) settle() {
	s.Settle(s.t)
	for _, task := range s.Tasks() {
		if !model.Wanted(task.DesiredState) && !model.Terminal(task.Status.State) {
			s.Report(s.t, task.Id, api.TaskState_SHUTDOWN)
		}
	}
	s.Draw(s.t, "wait 1m\nsettle")
}

func (s swarm) run(steps string) {
	s.t.Helper()
	s.settle()
	for step := range strings.SplitSeq(steps, ", ") {
		s.do(step)
		s.settle()
	}
}

// expect checks the images of all tasks, and the stored states of the runs. The current run is in brackets.
func (s swarm) expect(wantImages, wantRuns string) {
	s.t.Helper()
	var images, runs []string
	for _, task := range s.Tasks() {
		images = append(images, task.Spec.GetContainer().Image)
	}
	stored, _ := collection.StackJobs().Get(s.Store.Read(), state.StackJobID(jobID))
	for _, run := range stored.GetRuns() {
		text := strings.ToLower(run.State.String())
		if run.Iteration == s.job().GetJobStatus().GetJobIteration().GetIndex() {
			text = "[" + text + "]"
		}
		runs = append(runs, text)
	}
	if !slices.Equal(images, strings.Fields(wantImages)) || !slices.Equal(runs, strings.Fields(wantRuns)) {
		s.t.Errorf("got tasks %v and runs %v, want %q and %q:\n%s", images, runs, wantImages, wantRuns, s.Text())
	}
}

// handovers returns the ways in which a step can be followed by another leader.
func handovers() map[string]func(s swarm, step string) {
	return map[string]func(swarm, string){
		"a new leader": swarm.do,
		"no record": func(s swarm, step string) {
			s.do(step)
			s.Do(s.t, func(tx *store.Tx) error {
				_, err := collection.StackJobs().Remove(tx, state.StackJobID(jobID))
				return err
			})
		},
		"a stale record": func(s swarm, step string) {
			before, _ := collection.StackJobs().Get(s.Store.Read(), state.StackJobID(jobID))
			s.run(step)
			s.Do(s.t, func(tx *store.Tx) error { return collection.StackJobs().Put(tx, before) })
		},
	}
}

// Each history follows a successful run of a. Its result must not depend on who leads during any step.
func TestRuns(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ steps, images, runs string }{
		"same spec":               {"deploy a", "a", "[succeeded]"},
		"retry":                   {"deploy b, fail", "a b b", "succeeded [running]"},
		"failure":                 {"deploy b, fail, fail", "a b b", "succeeded [failed]"},
		"drain":                   {"deploy b, start, drain", "a b b", "succeeded [running]"},
		"restore":                 {"deploy b, start, restore, fail, complete, deploy b", "a b b", "failed [succeeded]"},
		"reuse":                   {"deploy b, fail, fail, deploy a", "a b b", "[succeeded] abandoned"},
		"run after a reuse":       {"deploy b, deploy a, deploy b", "a b b", "succeeded failed [running]"},
		"only the last success":   {"deploy b, complete, deploy a", "a b a", "failed succeeded [running]"},
		"removed task":            {"deploy b, remove task t1, deploy a", "b a", "failed [running]"},
		"update by a client":      {"update a", "a a", "succeeded [running]"},
		"update by Docker":        {"service migrate image=b, complete, deploy b", "a b", "failed [succeeded]"},
		"undo before the start":   {"deploy b, undo a", "a b", "[succeeded] abandoned"},
		"undo at work":            {"deploy b, start, undo a", "a b", "succeeded [abandoned]"},
		"undo, failure":           {"deploy b, start, undo a, fail", "a b", "[succeeded] abandoned"},
		"undo, last failure":      {"deploy b, fail, start, undo a, fail", "a b b", "succeeded [abandoned]"},
		"undo, drain":             {"deploy b, start, undo a, drain", "a b", "[succeeded] abandoned"},
		"undo, success":           {"deploy b, start, undo a, complete, deploy b", "a b", "failed [succeeded]"},
		"undo, update":            {"deploy b, start, undo a, update a", "a b a", "succeeded failed [running]"},
		"undo of the same spec":   {"update a, start, undo a, fail", "a a", "[succeeded] abandoned"},
		"undo of an undo":         {"deploy b, start, undo a, undo b, fail", "a b b", "succeeded [running]"},
		"undo in two steps":       {"update a, start, undo c, undo a, fail", "a a", "[succeeded] abandoned"},
		"undo to an unknown spec": {"deploy b, start, undo c, fail, complete, deploy c", "a b c", "failed [succeeded]"},
		"removed service":         {"remove service migrate", "a", ""},
		"no longer in a stack":    {"unstack", "a a", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			history := "complete, " + test.steps
			s := newSwarm(t)
			s.run(history)
			s.expect(test.images, test.runs)

			steps := strings.Split(history, ", ")
			for kind, handover := range handovers() {
				for at := range steps {
					t.Run(fmt.Sprint(kind, " after step ", at), func(t *testing.T) {
						s := newSwarm(t)
						s.settle()
						for i, step := range steps {
							if i == at {
								handover(s, step)
								step = "lead"
							}
							s.run(step)
						}
						s.expect(test.images, test.runs)
					})
				}
			}
		})
	}
}

func TestDecisionIsStoredWithTheService(t *testing.T) {
	t.Parallel()
	s := newSwarm(t)
	s.expect("", "[running]")
	s.run("start")
	s.do("complete") // the orchestrator has yet to see this
	s.do("deploy b")
	s.expect("a", "succeeded [running]")
	s.run("start")
	s.do("undo a")
	s.expect("a b", "succeeded [abandoned]")
}

func TestAbandonedRunStartsNoTaskWhenItsFailedOnesAreRemoved(t *testing.T) {
	t.Parallel()
	for _, removals := range []string{"remove task t2, remove task t3", "remove task t3, remove task t2"} {
		s := newSwarm(t)
		s.run("complete, deploy b, fail, start, undo a, fail, " + removals)
		s.expect("a", "[succeeded] abandoned")
	}
}

func TestRollbackToMoreCompletions(t *testing.T) {
	t.Parallel()
	set := func(image string, completions uint64) func(*api.ServiceSpec) {
		return func(spec *api.ServiceSpec) {
			spec.Task.GetContainer().Image = image
			spec.GetReplicatedJob().TotalCompletions = completions
		}
	}
	for image, want := range map[string]struct{ images, runs string }{
		"a": {"a b a", "[succeeded] abandoned"},
		"c": {"a b a c", "failed [running]"},
	} {
		s := newSwarm(t)
		s.update(completion.Deploy, set("a", 2))
		s.run("complete, complete")
		s.update(completion.Deploy, set("b", 1))
		s.run("complete")
		s.update(completion.Rollback, set(image, 2))
		s.settle()
		s.expect(want.images, want.runs)
	}
}

func TestRollbackForcesAnUpdateOnlyIfTheTasksDoNotShowIt(t *testing.T) {
	t.Parallel()
	for steps, want := range map[string]uint64{
		"deploy b, start, undo a":         0,
		"update a, undo a":                0,
		"update a, start, undo a":         1,
		"update a, start, undo a, undo a": 1,
	} {
		s := newSwarm(t)
		s.run("complete, " + steps)
		if got := s.job().Spec.Task.ForceUpdate; got != want {
			t.Errorf("%s: got %d forced updates, want %d", steps, got, want)
		}
	}
}

func TestLoginAndForcedUpdateAreNoOtherWork(t *testing.T) {
	t.Parallel()
	s := newSwarm(t)
	s.run("complete")
	s.update(completion.Deploy, func(spec *api.ServiceSpec) {
		spec.Task.ForceUpdate++
		spec.Task.GetContainer().PullOptions = &api.ContainerSpec_PullOptions{RegistryAuth: "e30="}
	})
	s.settle()
	s.expect("a", "[succeeded]")
}

func TestAskingForAutomaticUpdatesRunsNoJob(t *testing.T) {
	t.Parallel()
	s := newSwarm(t)
	s.run("complete")
	s.update(completion.Deploy, func(spec *api.ServiceSpec) { spec.Annotations.Labels[state.AutoUpdateLabel] = "daily" })
	s.settle()
	s.expect("a", "[succeeded]")
}

func TestRecordDoesNotBlockARevert(t *testing.T) {
	t.Parallel()
	if blockers := featuregate.RevertBlockers(featuregate.Table(), newSwarm(t).Store.Read()); len(blockers) > 0 {
		t.Errorf("got the blockers %q", blockers)
	}
}
