package cli

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"skep/agent/exec/fake"
	"skep/api"
	"skep/cli/command"
)

// The tests in this file start a second deploy while the migration or the slow stop of the first is under way.

const migratingProject = `
services:
  db: {image: 'db:%d'}
  migrate: {image: '%s', depends_on: [db], deploy: {restart_policy: {condition: on-failure, delay: 1s}}}
  web: {image: 'web:%d', depends_on: {migrate: {condition: service_completed_successfully}}}
  mail: {image: 'mail:%[3]d'}
`

// migratingRelease returns migratingProject with the given migration and version of the application.
func migratingRelease(migration string, version int) string {
	return fmt.Sprintf(migratingProject, 1, migration, version)
}

// migrations records when the tasks of app_migrate were first given to a node.
type migrations struct {
	mu     sync.Mutex
	starts map[string]time.Time // by image
}

// deployMigratingProject deploys version 1, and makes the later migrations behave as the names of their images say.
func (s *stackSwarm) deployMigratingProject(flags ...string) *migrations {
	m := &migrations{starts: map[string]time.Time{}}
	for _, name := range s.Names() {
		s.Machine(name).Script = func(t *api.Task) fake.Script {
			image := t.GetSpec().GetContainer().GetImage()
			m.mu.Lock()
			defer m.mu.Unlock()
			if _, seen := m.starts[image]; !seen {
				m.starts[image] = time.Now()
			}
			switch kind, _, _ := strings.Cut(image, ":"); kind {
			case "long":
				return fake.Script{Run: 2 * time.Minute}
			case "hung":
				return fake.Script{Stopping: 8 * time.Second}
			case "failing":
				return fake.Script{Run: 30 * time.Second, ExitCode: 7}
			}
			return s.script(t)
		}
	}
	s.deploy(migratingRelease("once:1", 1), flags...)
	return m
}

func (m *migrations) startOf(image string) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.starts[image]
}

// expectGap checks that the task of one image came at least some time after that of another.
func (m *migrations) expectGap(t *testing.T, first, second string, gap time.Duration) {
	t.Helper()
	if got := m.startOf(second).Sub(m.startOf(first)); got < gap {
		t.Errorf("%s started %s after %s, which needs %s", second, got, first, gap)
	}
}

func (s *stackSwarm) expectLiveMigration(image string) {
	s.t.Helper()
	runs := func(t *api.Task) bool {
		return t.Spec.GetContainer().Image == image && t.Status.State == api.TaskState_RUNNING && t.DesiredState <= api.TaskState_COMPLETE
	}
	if tasks := s.tasks("app_migrate"); !slices.ContainsFunc(tasks, runs) {
		s.t.Errorf("%s does not run: %v", image, tasks)
	}
}

func TestSecondDeployWaitsForAMigration(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		migration string
		first     []string
		then      func(*stackSwarm)
	}{
		"of a running deploy":          {migration: "long:2"},
		"of an undone deploy":          {migration: "long:2", first: []string{"--atomic", "--timeout", "15s"}},
		"of a deploy that timed out":   {migration: "long:2", first: []string{"--timeout", "15s"}},
		"whose image is being pulled":  {migration: "slow-pull:2"},
		"of a cancelled deploy":        {migration: "long:2", then: func(s *stackSwarm) { s.ctl("stack", "cancel", "app").expect(s.t, command.ExitOK) }},
		"that a rollback left running": {migration: "long:2", then: func(s *stackSwarm) { s.rollback("--to", "1").expect(s.t, command.ExitOK) }},
	} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				m := s.deployMigratingProject("--compose")
				_, first := s.start("two.yml", migratingRelease(c.migration, 2), append(c.first, "--compose")...)
				s.Wait(20 * time.Second)
				if c.then != nil {
					c.then(s)
				}
				r := s.deploy(migratingRelease("once:3", 3), "--compose")
				r.expect(s.t, command.ExitOK, "waiting for the migration app_migrate to finish")
				first()
				m.expectGap(s.t, c.migration, "once:3", 80*time.Second)
				s.expectImages("migrate=once:3", "web=web:3")
			})
		})
	}
}

func TestSecondDeployOfAStackFileWaitsForAOneShotService(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		m := s.deployMigratingProject()
		_, first := s.start("two.yml", migratingRelease("long:2", 2))
		s.deploy(migratingRelease("once:3", 3))
		first()
		m.expectGap(t, "long:2", "once:3", 2*time.Minute)
	})
}

func TestWaitForAMigrationOutlastsTheLeader(t *testing.T) {
	runStackSwarm(t, 3, 0, func(s *stackSwarm) {
		m := s.deployMigratingProject("--compose")
		_, first := s.start("two.yml", migratingRelease("long:2", 2), "--compose")
		_, second := s.start("three.yml", migratingRelease("once:3", 3), "--compose")
		s.changeLeader()
		second().expect(t, command.ExitOK)
		first()
		m.expectGap(t, "long:2", "once:3", 2*time.Minute)
	})
}

func TestAdvisedCommandEndsAHungMigration(t *testing.T) {
	t.Parallel()
	for name, timeout := range map[string]string{"while its deploy runs": "1h", "after its deploy": "15s"} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				m := s.deployMigratingProject("--compose")
				ci := s.deployUser()
				_, first := s.start("two.yml", migratingRelease("hung:2", 2), "--compose", "--atomic", "--timeout", timeout)
				s.Wait(time.Minute)

				before, revisions := s.stackState("app"), strings.Count(s.ctl("stack", "history", "app").out, "\n")
				s.write("stack.yml", fmt.Sprintf(migratingProject, 2, "once:3", 3))
				r := s.everyday("up", "--wait-timeout", "30s")
				r.expect(s.t, command.ExitTimeout, "timed out after 30s waiting for the migration app_migrate", "nothing was deployed", "'--wait-timeout 1h'")
				if after := s.stackState("app"); after != before || strings.Count(s.ctl("stack", "history", "app").out, "\n") != revisions {
					s.t.Errorf("the stack or its history has changed:\n%s\nwas:\n%s", after, before)
				}
				s.expectLiveMigration("hung:2")
				s.paste(r.errs, "service logs").expect(s.t, command.ExitOK)

				_, second := s.start("stack.yml", fmt.Sprintf(migratingProject, 2, "once:3", 3), "--compose", "--atomic")
				endedAt := time.Now()
				r.expect(s.t, command.ExitTimeout, "end it with 'swarmctl service rm app_migrate'")
				ci("service", "rm", "app_migrate").expect(s.t, command.ExitOK)
				second().expect(s.t, command.ExitOK, "waiting for the removed migration app_migrate to stop")
				if first().status == command.ExitOK || !m.startOf("web:2").IsZero() {
					s.t.Error("the first deploy has taken the end of its migration for a success")
				}
				if m.startOf("once:3").Before(endedAt.Add(8 * time.Second)) {
					s.t.Error("the new migration has started before the hung one had stopped")
				}
				s.expectImages("db=db:2", "migrate=once:3", "web=web:3")
			})
		})
	}
}

func TestSecondDeployDoesNotWaitForAMigrationThatItMayRepair(t *testing.T) {
	t.Parallel()
	unplaceable := strings.Replace(migratingRelease("long:2", 2), "deploy: {", "deploy: {placement: {constraints: [node.labels.a==b]}, ", 1)
	for name, file := range map[string]string{
		"it is being retried":  migratingRelease("failing:2", 2),
		"its image is missing": migratingRelease("missing:2", 2),
		"no node can run it":   unplaceable,
	} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				s.deployMigratingProject("--compose")
				_, first := s.start("two.yml", file, "--compose")
				s.Wait(40 * time.Second)
				s.deploy(migratingRelease("once:3", 3), "--compose").lacks(s.t, "the migration")
				first()
			})
		})
	}
}

func TestOnlyADeployThatCouldInterruptAMigrationWaits(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deployMigratingProject("--compose")
		_, first := s.start("two.yml", migratingRelease("hung:2", 2), "--compose", "--timeout", "1m")
		s.stackFrom("two.yml", "deploy", "--compose", "--timeout", "1m").expect(t, command.ExitTimeout, "Attaching to the running deploy")
		first()

		s.write("stack.yml", fmt.Sprintf(migratingProject, 2, "once:3", 3))
		s.everyday("up", "mail").expect(t, command.ExitOK)
		s.everyday("up", "db", "--wait-timeout", "20s").expect(t, command.ExitTimeout, "waiting for the migration app_migrate")
		s.expectImages("db=db:1", "mail=mail:3")
		s.expectLiveMigration("hung:2")

		r := s.rollback("--to", "1")
		r.expect(t, command.ExitOK)
		r.lacks(t, "the migration")
	})
}

// Either waiting deploy may be the first to find that the migration has ended.
func TestNewestOfTheWaitingDeploysWins(t *testing.T) {
	t.Parallel()
	for _, offset := range []time.Duration{300 * time.Millisecond, 700 * time.Millisecond} {
		t.Run(offset.String(), func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				s.deployMigratingProject("--compose")
				_, first := s.start("two.yml", migratingRelease("long:2", 2), "--compose")
				s.Wait(offset)
				_, second := s.start("three.yml", migratingRelease("once:3", 3), "--compose")
				s.Wait(offset)
				s.deploy(migratingRelease("once:4", 4), "--compose")
				second().expect(s.t, command.ExitConflict, "has taken over")
				first()
				s.expectImages("migrate=once:4", "web=web:4")
			})
		})
	}
}

func TestWaitingDeployDoesNotTakeBackALaterRollback(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deployMigratingProject("--compose")
		_, first := s.start("two.yml", migratingRelease("long:2", 2), "--compose")
		_, second := s.start("three.yml", migratingRelease("once:3", 3), "--compose")
		s.rollback("--to", "1").expect(t, command.ExitOK)
		second().expect(t, command.ExitConflict, "has taken over while this one waited, so nothing was deployed")
		first()
		s.expectImages("web=web:1", "mail=mail:1")
	})
}

const projectWithWorker = `
services:
  web: {image: '%s', restart: always}
  worker: {image: '%s', restart: always, stop_grace_period: 30m, deploy: {update_config: {failure_action: %s}}}
`

// deployBusyWorker deploys version 1, whose worker takes two minutes to stop.
func (s *stackSwarm) deployBusyWorker(onFailure string) {
	for _, name := range s.Names() {
		s.Machine(name).Script = func(t *api.Task) fake.Script {
			if t.GetSpec().GetContainer().GetImage() == "queue:1" {
				return fake.Script{Stopping: 2 * time.Minute}
			}
			return s.script(t)
		}
	}
	s.deploy(fmt.Sprintf(projectWithWorker, "web:1", "queue:1", onFailure), "--compose")
}

func TestUndoReturnsToTheVersionThatServesDuringASlowStop(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first       []string
		web, worker string
	}{
		"broken site":             {first: []string{"--atomic"}, web: "crash:3", worker: "queue:3"},
		"broken worker":           {first: []string{"--atomic"}, web: "web:3", worker: "crash:3"},
		"unchanged worker":        {first: []string{"--atomic"}, web: "crash:3", worker: "queue:2"},
		"version 2 has timed out": {first: []string{"--timeout", "30s"}, web: "crash:3", worker: "queue:3"},
		"version 2 is not atomic": {web: "crash:3", worker: "queue:3"},
		"the worker rolls back":   {first: []string{"--atomic"}, web: "web:3", worker: "brief:3"},
	} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				onFailure := "pause"
				if c.worker == "brief:3" {
					onFailure = "rollback"
				}
				s.deployBusyWorker(onFailure)
				_, first := s.start("two.yml", fmt.Sprintf(projectWithWorker, "web:2", "queue:2", onFailure), append(c.first, "--compose")...)
				s.Wait(time.Minute)
				s.write("stack.yml", fmt.Sprintf(projectWithWorker, c.web, c.worker, onFailure))
				s.everyday("up").expect(s.t, command.ExitFailed, "was rolled back to revision 2")
				first()
				s.expectImages("web=web:2", "worker=queue:2")
				s.Wait(time.Minute)
				s.expectRunningTasks(2)
				s.stackFrom("two.yml", "plan", "--compose").expect(s.t, command.ExitOK, "No changes")
			})
		})
	}
}

func TestUndoSkipsAVersionThatHasNotServedDuringASlowStop(t *testing.T) {
	t.Parallel()
	for name, web := range map[string]string{"only the worker has changed": "web:1", "the site is still starting": "slow:2"} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				s.deployBusyWorker("pause")
				_, first := s.start("two.yml", fmt.Sprintf(projectWithWorker, web, "queue:2", "pause"), "--compose", "--atomic")
				s.write("stack.yml", fmt.Sprintf(projectWithWorker, "crash:3", "queue:3", "pause"))
				s.everyday("up").expect(s.t, command.ExitFailed, "was rolled back to revision 1")
				first()
				s.expectImages("web=web:1", "worker=queue:1")
			})
		})
	}
}
