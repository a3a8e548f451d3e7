package scheduleserver_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/jobs/schedule"
	"skep/internal/jobs/schedule/scheduleserver"
	"skep/internal/state"
	"skep/manager/allocator"
	"skep/manager/controlapi"
	"skep/manager/orchestrator"
	"skep/manager/reaper"
	"skep/manager/scheduler"
	"skep/model"
	"skep/store/loop/looptest"
)

// swarm has one node and the job "backup". Its clock starts at midnight.
type swarm struct {
	*looptest.Cluster
	t       *testing.T
	control *controlapi.Server
	server  *scheduleserver.Server
}

func backup(expression string) *api.ServiceSpec {
	return &api.ServiceSpec{
		Annotations: &api.Annotations{Name: "backup", Labels: map[string]string{state.ScheduleLabel: expression}},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "v1"}}},
		Mode:        &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: 1, TotalCompletions: 1}},
	}
}

func newSwarm(t *testing.T, spec *api.ServiceSpec) *swarm {
	t.Helper()
	c := looptest.New(orchestrator.Loop(), scheduleserver.Loop(), allocator.Loop(), scheduler.Loop(), reaper.Loop())
	s := &swarm{
		Cluster: c, t: t, server: &scheduleserver.Server{Store: c.Store, Now: c.Now},
		control: controlapi.New(controlapi.Config{Store: c.Store, NewID: func() string { return "backup" }}),
	}
	s.Draw(t, "node n1")
	s.must(s.control.CreateService(t.Context(), &api.CreateServiceRequest{Spec: spec}))
	return s
}

func (s *swarm) must(_ proto.Message, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
	s.Settle(s.t)
}

func (s *swarm) service() *api.Service {
	svc, _ := s.Store.Read().Services.Get("backup")
	return svc
}

func (s *swarm) update(change func(*api.ServiceSpec), rollback api.UpdateServiceRequest_Rollback) {
	s.t.Helper()
	svc := proto.CloneOf(s.service())
	change(svc.Spec)
	s.must(s.control.UpdateService(s.t.Context(), &api.UpdateServiceRequest{
		ServiceId: svc.Id, ServiceVersion: svc.Meta.Version, Spec: svc.Spec, Rollback: rollback,
	}))
}

func (s *swarm) label(key, value string) {
	s.t.Helper()
	s.update(func(spec *api.ServiceSpec) {
		if spec.Annotations.Labels == nil {
			spec.Annotations.Labels = map[string]string{}
		}
		if spec.Annotations.Labels[key] = value; value == "" {
			delete(spec.Annotations.Labels, key)
		}
	}, api.UpdateServiceRequest_NONE)
}

func (s *swarm) suspend(resume bool) {
	s.t.Helper()
	s.must(s.server.SuspendJob(s.t.Context(), &skep.SuspendJobRequest{ServiceId: "backup", Resume: resume}))
}

func (s *swarm) wait(d time.Duration) {
	s.Wait(d)
	s.Settle(s.t)
}

func (s *swarm) live() []*api.Task {
	return slices.DeleteFunc(s.Tasks(), func(t *api.Task) bool { return model.Terminal(t.Status.State) })
}

// end reports the state of the only live task, and returns that task.
func (s *swarm) end(reported api.TaskState) *api.Task {
	s.t.Helper()
	live := s.live()
	if len(live) != 1 {
		s.t.Fatalf("want one live task:\n%s", s.Text())
	}
	s.Report(s.t, live[0].Id, reported)
	s.Settle(s.t)
	return live[0]
}

func (s *swarm) report() *skep.JobSchedule {
	return schedule.Report(s.Store.Read(), s.service(), s.Now())
}

// expect compares the condition and the runs, each with its scheduled time and its number of tasks.
func (s *swarm) expect(want string) {
	s.t.Helper()
	j := s.report()
	got := []string{j.Condition.String()}
	for _, run := range j.Runs {
		at := "manual"
		if run.ScheduledAt != nil {
			at = run.ScheduledAt.AsTime().Format("15:04")
		}
		got = append(got, fmt.Sprintf("%s %s %d", at, schedule.ResultText(run), len(run.TaskIds)))
	}
	if got := strings.Join(got, ", "); got != want {
		s.t.Fatalf("got  %s (%s)\nwant %s\n%s", got, j.Reason, want, s.Text())
	}
}

func TestEveryTimeRunsOnceOrIsRecorded(t *testing.T) {
	t.Parallel()
	s, random := newSwarm(t, backup("* * * * *")), rand.New(rand.NewPCG(1, 2))
	start := s.Now().Truncate(time.Minute)
	results := map[int]skep.JobRun_Result{} // by minute
	tasks := map[string]bool{}
	observe := func() {
		for _, run := range s.report().Runs {
			first := int(run.ScheduledAt.AsTime().Sub(start) / time.Minute)
			result := run.Result
			if run.StartedAt != nil {
				result = skep.JobRun_RUNNING
			}
			for minute := first; minute < first+int(max(run.Times, 1)); minute++ {
				if before, seen := results[minute]; seen && before != result {
					t.Fatalf("minute %d is both %s and %s", minute, before, result)
				}
				results[minute] = result
			}
		}
		for _, task := range s.live() {
			tasks[task.Id] = true
		}
		if len(s.live()) > 1 {
			t.Fatalf("runs overlap:\n%s", s.Text())
		}
	}
	for minute := 1; minute <= 1000; minute++ {
		s.Wait(time.Minute)
		switch minute % 100 { // five leader changes in 100 minutes
		case 10: // before the time is handled
			s.Lead()
		case 30: // between the start of a run and the creation of its task
			if _, _, err := s.Runner.Step(s.Now()); err != nil {
				t.Fatal(err)
			}
			s.Lead()
		case 50: // to a leader whose clock is behind
			s.Settle(t)
			s.Wait(-3 * time.Minute)
			s.Lead()
			for range 3 {
				s.Settle(t)
				s.Wait(time.Minute)
			}
		case 70: // after an outage
			s.Wait(4 * time.Minute)
			minute += 4
			s.Lead()
		case 90: // after the time is handled
			s.Settle(t)
			s.Lead()
		}
		s.Settle(t)
		observe()
		if random.IntN(4) > 0 {
			s.end(api.TaskState_COMPLETE)
		}
	}
	count := map[skep.JobRun_Result]int{}
	for minute := 1; minute <= 1000; minute++ {
		count[results[minute]]++
	}
	runs := count[skep.JobRun_RUNNING]
	if len(results) != 1000 || count[skep.JobRun_MISSED] != 40 || runs+count[skep.JobRun_SKIPPED] != 960 {
		t.Errorf("%d times were recorded: %v", len(results), count)
	}
	if iterations := s.service().JobStatus.JobIteration.Index; len(tasks) != runs || int(iterations) != runs {
		t.Errorf("%d times ran, with %d iterations and %d tasks", runs, iterations, len(tasks))
	}
}

func TestDeployNeitherStartsNorStopsARun(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, backup("@hourly"))
	image := func(name string, completions uint64) func(*api.ServiceSpec) {
		return func(spec *api.ServiceSpec) {
			spec.Task.GetContainer().Image, spec.GetReplicatedJob().TotalCompletions = name, completions
		}
	}
	s.update(image("v2", 1), api.UpdateServiceRequest_NONE)
	s.update(func(*api.ServiceSpec) {}, api.UpdateServiceRequest_PREVIOUS)
	s.expect("OK")
	snapshot := s.Store.Read()
	c := orchestrator.Convergence(s.service(), snapshot.TasksOf("backup"), &snapshot.Nodes)
	if len(s.Tasks()) > 0 || c.State != skep.ServiceConvergence_CONVERGED {
		t.Fatalf("the status is {%v}:\n%s", c, s.Text())
	}

	s.wait(time.Hour)
	s.update(image("v3", 2), api.UpdateServiceRequest_NONE)
	if first := s.end(api.TaskState_FAILED); first.DesiredState != api.TaskState_COMPLETE {
		t.Errorf("the update stopped the run: %v", first)
	}
	s.wait(time.Minute)
	if retry := s.end(api.TaskState_COMPLETE); retry.Spec.GetContainer().Image != "v1" {
		t.Errorf("the retry has another spec than its run: %v", retry.Spec)
	}
	s.Lead()
	s.wait(time.Minute)
	s.expect("OK, 01:00 succeeded 2")

	s.label(state.ScheduleLabel, "1 * * * *") // a time that has just passed
	s.expect("OK, 01:00 succeeded 2")
	s.wait(time.Hour)
	s.end(api.TaskState_COMPLETE)
	if next := s.end(api.TaskState_COMPLETE); next.Spec.GetContainer().Image != "v3" {
		t.Errorf("the next run has the old spec: %v", next.Spec)
	}
	s.expect("OK, 02:01 succeeded 2, 01:00 succeeded 2")
}

func TestOutageAndClockSteps(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, backup("0 */4 * * *"))
	s.wait(9*time.Hour + time.Minute)
	s.expect("OVERDUE, 04:00 missed 2 times 0")
	s.wait(7*time.Hour + 58*time.Minute)
	s.end(api.TaskState_COMPLETE)
	s.expect("OK, 16:00 succeeded 1, 04:00 missed 3 times 0")

	s.wait(-6 * time.Hour)
	s.wait(time.Hour + 30*time.Minute)
	s.expect("OVERDUE, 16:00 succeeded 1, 04:00 missed 3 times 0")
	s.suspend(true)
	s.wait(4 * time.Hour)
	s.expect("OK, 16:00 running 1, 16:00 succeeded 1, 04:00 missed 3 times 0")
}

func TestOverlapAndTimeout(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, backup("@hourly"))
	s.label(state.ScheduleTimeoutLabel, "90m")
	s.wait(time.Hour)
	s.end(api.TaskState_RUNNING)
	if _, err := s.server.RunJob(t.Context(), &skep.RunJobRequest{ServiceId: "backup"}); model.KindOf(err) != model.Precondition {
		t.Errorf("a second run: %v", err)
	}
	s.wait(time.Hour)
	s.expect("OVERDUE, 02:00 skipped 0, 01:00 running 1")
	s.wait(30 * time.Minute)
	s.expect("FAILED, 02:00 skipped 0, 01:00 timed out 1")
	s.wait(30 * time.Minute) // the task has yet to stop
	if task := s.end(api.TaskState_SHUTDOWN); state.StopOf(task).Code != state.StopRunEnded {
		t.Errorf("the task was not stopped: %v", task)
	}
	s.wait(time.Hour)
	s.end(api.TaskState_COMPLETE)
	s.expect("OK, 04:00 succeeded 1, 02:00 skipped 2 times 0, 01:00 timed out 1")
}

func TestHistoryKeepsFiveRunsAndTheLastFailure(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, backup("@hourly"))
	for range 2 {
		s.wait(time.Hour)
		for range 4 { // the first attempt and three restarts
			s.end(api.TaskState_FAILED)
			s.wait(10 * time.Second)
		}
	}
	s.expect("FAILED, 02:00 failed 4, 01:00 failed 4")
	for range 7 {
		s.wait(time.Hour)
		s.end(api.TaskState_COMPLETE)
	}
	s.expect("OK, 09:00 succeeded 1, 08:00 succeeded 1, 07:00 succeeded 1, 06:00 succeeded 1, 05:00 succeeded 1, 02:00 failed 4")
	if len(s.Tasks()) != 9 {
		t.Errorf("want 9 tasks:\n%s", s.Text())
	}
}

func TestRestartWindowDoesNotRenewTheAttemptsOfARun(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(*swarm){
		"nothing":       func(*swarm) {},
		"leader change": func(s *swarm) { s.Lead() },
		"update": func(s *swarm) {
			s.update(func(spec *api.ServiceSpec) { spec.Task.ForceUpdate++ }, api.UpdateServiceRequest_NONE)
		},
		"drain": func(s *swarm) {
			evicted := s.live()[0]
			s.Draw(s.t, "node n1 availability=drain")
			s.wait(time.Minute)
			s.Report(s.t, evicted.Id, api.TaskState_SHUTDOWN)
			s.Draw(s.t, "node n1 availability=active")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			spec := backup("@hourly")
			spec.Task.Restart = &api.RestartPolicy{
				Condition: api.RestartPolicy_ON_FAILURE, MaxAttempts: 2, Window: durationpb.New(time.Second),
			}
			if got := model.ServiceWarnings(spec); len(got) != 1 || !strings.Contains(got[0], "window is ignored") {
				t.Errorf("got the warnings %q", got)
			}
			s := newSwarm(t, spec)
			s.wait(time.Hour)
			for range 3 { // the first attempt and two restarts
				interrupt(s)
				s.wait(time.Minute)
				s.end(api.TaskState_FAILED)
				s.wait(time.Minute)
			}
			if run := schedule.LastRun(s.report()); run.Result != skep.JobRun_FAILED || len(s.live()) > 0 {
				t.Errorf("the run is %s:\n%s", run.Result, s.Text())
			}
		})
	}
}

func TestSuspend(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, backup("@hourly"))
	s.suspend(false)
	s.label("version", "2")
	if wake := s.Settle(t); !wake.IsZero() {
		t.Errorf("a suspended job wakes the leader at %s", wake)
	}
	s.wait(2*time.Hour + time.Minute)
	s.must(s.server.RunJob(t.Context(), &skep.RunJobRequest{ServiceId: "backup"}))
	s.end(api.TaskState_COMPLETE)
	s.suspend(true)
	s.expect("OK, manual succeeded 1")
	s.wait(time.Hour)
	s.expect("OK, 03:00 running 1, manual succeeded 1")
}

func TestRunWaitsForANode(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, backup("@hourly"))
	s.wait(time.Hour)
	s.update(func(spec *api.ServiceSpec) { spec.Task.GetContainer().Image = "v2" }, api.UpdateServiceRequest_NONE)
	s.Draw(t, "node n1 state=down")
	s.wait(time.Minute)
	s.expect("OK, 01:00 running 2")
	s.wait(11 * time.Minute)
	s.expect("OVERDUE, 01:00 running 2")
	s.wait(time.Hour)
	s.expect("OVERDUE, 02:00 skipped 0, 01:00 running 2")
	s.wait(time.Minute)
	s.Draw(t, "node n1 state=ready")
	s.Settle(t)
	s.expect("OK, 02:00 skipped 0, 01:00 running 1") // it makes up for the skipped time
	s.wait(time.Hour)
	s.expect("OVERDUE, 02:00 skipped 2 times 0, 01:00 running 1")
}

func TestAddingAndRemovingTheSchedule(t *testing.T) {
	t.Parallel()
	plain := backup("")
	plain.Annotations.Labels = nil
	s := newSwarm(t, plain)
	s.label(state.ScheduleLabel, "@hourly")
	s.end(api.TaskState_COMPLETE)
	s.expect("OK, manual succeeded 1")
	blockers := func() string {
		return strings.Join(featuregate.RevertBlockers(featuregate.Table(), s.Store.Read()), "; ")
	}
	if want := "remove label skep.schedule of service backup"; !strings.Contains(blockers(), want) {
		t.Errorf("the blockers of a revert are %q, want %q", blockers(), want)
	}

	s.label(state.ScheduleLabel, "")
	s.end(api.TaskState_COMPLETE)
	if len(s.Tasks()) != 1 || s.Store.Read().Resources.Len() > 0 || strings.Contains(blockers(), "backup") {
		t.Errorf("the schedule left something behind: %s\n%s", blockers(), s.Text())
	}
}

func TestBadSpecsAreRefused(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*api.ServiceSpec){
		"it must have 5 fields":    func(s *api.ServiceSpec) { s.Annotations.Labels[state.ScheduleLabel] = "daily" },
		"must be a time zone":      func(s *api.ServiceSpec) { s.Annotations.Labels[state.ScheduleTimezoneLabel] = "Berlin" },
		"positive duration":        func(s *api.ServiceSpec) { s.Annotations.Labels[state.ScheduleTimeoutLabel] = "5" },
		"only to a replicated job": func(s *api.ServiceSpec) { s.Mode = &api.ServiceSpec_GlobalJob{GlobalJob: &api.GlobalJob{}} },
		"needs the label": func(s *api.ServiceSpec) {
			s.Annotations.Labels = map[string]string{state.ScheduleTimeoutLabel: "5m"}
		},
	} {
		spec := backup("@daily")
		change(spec)
		if err := model.CheckService(spec); model.KindOf(err) != model.Invalid || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
