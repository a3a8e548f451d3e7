package scheduleserver_test

import (
	"slices"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

func TestRunWithoutReplicasFails(t *testing.T) {
	t.Parallel()
	spec := backup("@hourly")
	spec.GetReplicatedJob().TotalCompletions = 0
	s := newSwarm(t, spec)
	s.wait(time.Hour)
	s.expect("FAILED, 01:00 failed 0")
}

func TestInterruptedTaskThatExitsCleanlyRunsAgain(t *testing.T) {
	t.Parallel()
	script := func(lines ...string) func(*swarm) {
		return func(s *swarm) {
			for _, line := range lines {
				s.Draw(s.t, line)
				s.wait(time.Second)
			}
		}
	}
	for name, interrupt := range map[string]func(*swarm){
		"reboot": script("node n1 state=down", "node n1 state=ready"),
		"drain":  script("node n1 availability=drain", "node n1 availability=active"),
		"engine restart": func(s *swarm) {
			task := model.Shallow(s.live()[0])
			state.SetDisconnected(task, false, s.Now())
			s.Do(s.t, func(tx *store.Tx) error { return tx.Update(task) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSwarm(t, backup("@hourly"))
			s.wait(time.Hour)
			first := s.end(api.TaskState_RUNNING)
			interrupt(s)
			s.Report(t, first.Id, api.TaskState_COMPLETE)
			s.wait(time.Minute)
			s.expect("OK, 01:00 running 2")
			s.end(api.TaskState_COMPLETE)
			s.expect("OK, 01:00 succeeded 2")
		})
	}
}

func (s *swarm) correct(image string, constraints ...string) {
	s.t.Helper()
	s.update(func(spec *api.ServiceSpec) {
		spec.Task.GetContainer().Image, spec.Task.Placement = image, &api.Placement{Constraints: constraints}
	}, api.UpdateServiceRequest_NONE)
}

func TestWaitingRunTakesACorrectedSpec(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		block func(*swarm)
		image string
	}{
		"no node": {func(s *swarm) {
			s.correct("v1", "node.id==typo")
			s.wait(time.Hour)
		}, "v2"},
		"rejected": {func(s *swarm) {
			s.wait(time.Hour)
			s.end(api.TaskState_REJECTED)
		}, "v2"},
		"a run that has begun takes only the placement": {func(s *swarm) {
			s.Draw(s.t, "node n1 zone=a")
			s.correct("v1", "node.labels.zone==a")
			s.wait(time.Hour)
			s.Draw(s.t, "node n1 zone=b")
			s.end(api.TaskState_FAILED)
			s.wait(time.Minute)
		}, "v1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSwarm(t, backup("@hourly"))
			test.block(s)
			s.correct("v2")
			s.wait(time.Minute)
			for _, task := range s.live() {
				if !model.Wanted(task.DesiredState) {
					s.Report(t, task.Id, api.TaskState_SHUTDOWN)
				}
			}
			s.wait(time.Minute)
			if task := s.end(api.TaskState_COMPLETE); task.NodeId != "n1" || task.Spec.GetContainer().Image != test.image {
				t.Errorf("want %s on n1:\n%s", test.image, s.Text())
			}
			if runs := s.report().Runs; len(runs) != 1 || runs[0].Result != skep.JobRun_SUCCEEDED {
				t.Errorf("got the runs %v", runs)
			}
		})
	}
}

func TestRepeatedStopLeavesTheNextRun(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, backup("@hourly"))
	s.wait(time.Hour)
	request := &skep.StopRunRequest{ServiceId: "backup", Number: 1}
	s.must(s.server.StopRun(t.Context(), request))
	s.end(api.TaskState_COMPLETE) // it exits cleanly on the stop signal
	s.expect("FAILED, 01:00 failed 1")
	s.wait(time.Hour)
	s.must(s.server.StopRun(t.Context(), request))
	s.expect("FAILED, 02:00 running 1, 01:00 failed 1")
	request.Number = 9
	if _, err := s.server.StopRun(t.Context(), request); model.KindOf(err) != model.NotFound {
		t.Errorf("stopping an unknown run: %v", err)
	}
}

func TestMissedRunWaitsForItsStack(t *testing.T) {
	t.Parallel()
	const never = 24 * time.Hour
	for name, test := range map[string]struct {
		stack                    string        // of the database
		late, recovery, startsAt time.Duration // the last two count from the election
	}{
		"until the services run":            {"shop", time.Minute, 2 * time.Minute, 2 * time.Minute},
		"until the nodes have reported":     {"shop", time.Minute, 0, 30 * time.Second},
		"for at most five minutes":          {"shop", time.Minute, never, 5 * time.Minute},
		"only while the time can still run": {"shop", 57 * time.Minute, never, 2 * time.Minute},
		"not for another stack":             {"other", time.Minute, never, 0},
		"not if it is on time":              {"shop", -time.Minute, never, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			spec := backup("0 2 * * *")
			spec.Annotations.Labels[model.StackLabel] = "shop"
			s := newSwarm(t, spec)
			s.Do(t, func(tx *store.Tx) error {
				return tx.Create(&api.Service{Id: "db", Spec: &api.ServiceSpec{
					Annotations: &api.Annotations{Name: "db", Labels: map[string]string{model.StackLabel: test.stack}},
					Task:        spec.Task, Mode: &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 1}},
				}})
			})
			s.Settle(t)
			db := s.live()[0].Id
			s.Wait(s.report().NextAt.AsTime().Add(test.late).Sub(s.Now()))
			s.Lead()
			var waited time.Duration
			for ; waited < time.Hour; waited += 5 * time.Second {
				if waited == test.recovery {
					s.Report(t, db, api.TaskState_RUNNING)
				}
				if s.Settle(t); len(s.report().Runs) > 0 {
					break
				}
				s.Wait(5 * time.Second)
			}
			started := slices.ContainsFunc(s.live(), func(t *api.Task) bool { return t.ServiceId == "backup" })
			if !started || waited < test.startsAt || waited > test.startsAt+5*time.Second {
				t.Errorf("got %v after %s, want a run after %s", s.report().Runs, waited, test.startsAt)
			}
		})
	}
}
