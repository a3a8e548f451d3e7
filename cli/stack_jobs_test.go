package cli

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"skep/agent/exec/fake"
	"skep/api"
	"skep/cli/command"
)

const migratedStack = `
services:
  db: {image: db, volumes: ["%s:/data"]}
  migrate: {image: once, deploy: {mode: replicated-job}, depends_on: [db]}
  seed: {image: once, deploy: {mode: replicated-job}, depends_on: {migrate: {condition: service_completed_successfully}}}
  web: {image: %s, depends_on: {seed: {condition: service_completed_successfully}}}
  other: {image: %s}
volumes: {%[1]s: {}}
`

// expectRuns checks how often the jobs of migratedStack have been started.
func (s *stackSwarm) expectRuns(want uint64) {
	s.t.Helper()
	for _, name := range []string{"app_migrate", "app_seed"} {
		tasks := s.tasks(name)
		if got := tasks[len(tasks)-1].GetJobIteration().GetIndex() + 1; got != want {
			s.t.Fatalf("%s has had %d runs, want %d", name, got, want)
		}
	}
}

func TestDeployRunsAwaitedJobsAgain(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", fmt.Sprintf(migratedStack, "one", "web:1", "other:1"))
		s.stack("plan", "--compose").expect(t, command.ExitChanges, "# the job runs\n")
		s.stack("deploy", "--compose").expect(t, command.ExitOK)
		s.stack("plan", "--compose").expect(t, command.ExitOK, "= service app_migrate\n    # the job does not run again\n")
		s.deploy(fmt.Sprintf(migratedStack, "one", "web:1", "other:2"), "--compose")
		s.expectRuns(1)

		s.write("stack.yml", fmt.Sprintf(migratedStack, "one", "web:2", "other:2"))
		s.stack("plan", "--compose").expect(t, command.ExitChanges, "~ service app_migrate: starts 1 task",
			"# the job runs again, because app_seed awaits it", "# the job runs again, because app_web awaits it")
		s.stack("deploy", "--compose").expect(t, command.ExitOK)
		s.expectRuns(2)
		s.ctl("stack", "rollback", "--yes", "app").expect(t, command.ExitOK)
		s.expectRuns(2)

		s.write("stack.yml", fmt.Sprintf(migratedStack, "one", "crash", "other:2"))
		s.stack("deploy", "--compose", "--atomic").expect(t, command.ExitFailed, "was rolled back")
		s.expectRuns(3)

		s.deploy(fmt.Sprintf(migratedStack, "two", "web:1", "other:2"), "--compose", "--accept-loss", "app_one").
			expect(t, command.ExitOK, "because volume app_two is new")
		s.expectRuns(4)
		s.stack("plan", "--compose").expect(t, command.ExitOK, "No changes")
	})
}

func TestDeployResumesAnOwedRun(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy(fmt.Sprintf(migratedStack, "one", "web", "other"), "--compose")
		file := fmt.Sprintf(migratedStack, "two", "web", "other")
		s.write("stack.yml", strings.Replace(file, "image: db", "image: missing", 1))
		s.stack("deploy", "--compose", "--accept-loss", "app_one").expect(t, command.ExitFailed)
		s.expectRuns(1)
		s.deploy(file, "--compose").expect(t, command.ExitOK, "the last deploy ended before it had run")
		s.expectRuns(2)
	})
}

const retriedMigration = `
services:
  migrate: {image: %s, deploy: {mode: replicated-job, restart_policy: {condition: on-failure, delay: 1s}}}
  web: {image: %s, depends_on: {migrate: {condition: service_completed_successfully}}}
`

// failMigrations makes the tasks of app_migrate exit with an error after a minute while the result is set.
func (s *stackSwarm) failMigrations() *atomic.Bool {
	var failing atomic.Bool
	s.Machine(s.via).Script = func(t *api.Task) fake.Script {
		if t.GetJobIteration() != nil && failing.Load() {
			return fake.Script{Run: time.Minute, ExitCode: 7}
		}
		return s.script(t)
	}
	return &failing
}

func TestUndoEndsTheRetriesOfAJob(t *testing.T) {
	t.Parallel()
	for name, image := range map[string]string{"with another spec": "once:2", "with the same spec": "once:1"} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				failing := s.failMigrations()
				s.deploy(fmt.Sprintf(retriedMigration, "once:1", "web:1"), "--compose")
				failing.Store(true)
				s.write("stack.yml", fmt.Sprintf(retriedMigration, image, "web:2"))
				s.stack("deploy", "--compose", "--atomic", "--timeout", "20s").expect(s.t, command.ExitFailed, "timed out", "was rolled back")
				s.Wait(5 * time.Minute)
				s.expectTaskCount("app_migrate", 2)
				s.ctl("stack", "ps", "--all", "app").expect(s.t, command.ExitOK, "Failed")
				s.ctl("stack", "history", "app").lacks(s.t, "Drift")
				s.write("stack.yml", fmt.Sprintf(retriedMigration, "once:1", "web:1"))
				s.stack("plan", "--compose").expect(s.t, command.ExitOK, "No changes")

				failing.Store(false)
				s.deploy(fmt.Sprintf(retriedMigration, "once:3", "web:2"), "--compose")
				s.ctl("stack", "ps", "--all", "app").lacks(s.t, "Failed")
			})
		})
	}
}

func TestUndoSparesAJobThatIsNotHealthyYet(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy(fmt.Sprintf(retriedMigration, "once", "web:1"), "--compose")
		s.Machine(s.via).Script = func(*api.Task) fake.Script { return fake.Script{Starting: time.Minute, Run: time.Second} }
		s.write("stack.yml", fmt.Sprintf(retriedMigration, "once", "web:2"))
		s.stack("deploy", "--compose", "--atomic", "--timeout", "20s").expect(t, command.ExitFailed, "was rolled back")
		s.Wait(5 * time.Minute)
		tasks := s.tasks("app_migrate")
		if last := tasks[len(tasks)-1]; last.GetJobIteration().GetIndex() != 1 || last.Status.State != api.TaskState_COMPLETE {
			t.Errorf("the second run has not finished: %v", last)
		}
	})
}

func TestTimeoutDoesNotStopAMigrationThatTheDeployAdded(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy("services: {web: {image: 'web:1'}}", "--compose")
		s.Machine(s.via).Script = func(task *api.Task) fake.Script {
			if task.GetJobIteration() != nil {
				return fake.Script{Run: time.Minute}
			}
			return s.script(task)
		}
		s.write("stack.yml", fmt.Sprintf(retriedMigration, "once", "web:2"))
		result := s.stack("deploy", "--compose", "--atomic", "--timeout", "20s")
		result.expect(t, command.ExitFailed, "Still at work on data: app_migrate")

		s.stack("deploy", "--compose", "--atomic").expect(t, command.ExitOK)
		if tasks := s.tasks("app_migrate"); tasks[0].Status.State != api.TaskState_COMPLETE {
			t.Errorf("the first run has not finished: %v", tasks[0])
		}
	})
}

func TestTaskOfAnUndoneDeployDoesNotStandForANewRun(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		failing := s.failMigrations()
		s.deploy(fmt.Sprintf(retriedMigration, "once:1", "web:1"), "--compose")
		failing.Store(true)
		s.write("stack.yml", fmt.Sprintf(retriedMigration, "once:2", "web:2"))
		s.stack("deploy", "--compose", "--atomic", "--timeout", "20s").expect(s.t, command.ExitFailed, "timed out", "was rolled back")

		failing.Store(false)
		began := time.Now()
		s.deploy(fmt.Sprintf(retriedMigration, "once:1", "web:3"), "--compose").expect(s.t, command.ExitOK, "the job runs again")
		tasks := s.tasks("app_migrate")
		if last := tasks[len(tasks)-1]; last.Meta.CreatedAt.AsTime().Before(began) || last.Status.State != api.TaskState_COMPLETE {
			s.t.Errorf("the job has not run again: %v", last)
		}
	})
}

func TestStackFileWarnsOfASkippedJob(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy(fmt.Sprintf(migratedStack, "one", "web:1", "other"))
		s.deploy(fmt.Sprintf(migratedStack, "one", "web:2", "other")).expect(t, command.ExitOK,
			"Warning: service app_seed: the job does not run again, although app_web awaits it", "'swarmctl job run app_seed'")
		s.expectRuns(1)
		s.ctl("job", "run", "app_migrate").expect(t, command.ExitOK)
		s.ctl("job", "run", "app_seed").expect(t, command.ExitOK)
		s.expectRuns(2)
	})
}
