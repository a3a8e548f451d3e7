package cli

import (
	"fmt"
	"path/filepath"
	"testing"

	"skep/cli/command"
)

func TestOperationsActOnTheServicesOfTheNamedFiles(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {db: {image: db}}")
		s.write("other.yml", "services: {other: {image: other}}")
		s.write("broken.yml", "services: [")
		s.write("tools.yml", `
services:
  seed: {image: once}
  migrate: {image: once}
  admin: {image: admin, depends_on: {migrate: {condition: service_completed_successfully}}}`)
		with := func(file string, args ...string) result {
			return s.ctl(append([]string{"-f", filepath.Join(s.dir, file), "-papp"}, args...)...)
		}
		s.everyday("up").expect(t, command.ExitOK)
		with("tools.yml", "up", "--pull", "never").expect(t, command.ExitOK)
		for _, step := range []struct {
			verb    string
			running int
		}{{"stop", 1}, {"start", 2}, {"restart", 2}} {
			with("tools.yml", step.verb).expect(t, command.ExitOK)
			s.expectRunningTasks(step.running)
		}
		s.expectTaskCount("app_admin", 3)
		s.expectTaskCount("app_db", 1)
		s.expectTaskCount("app_seed", 1)
		s.expectTaskCount("app_migrate", 1)

		with("other.yml", "stop").expect(t, command.ExitNotFound, "no service of these files is deployed")
		with("broken.yml", "stop").expect(t, command.ExitError, "-p NAME without -f")
		s.expectRunningTasks(2)
		s.ctl("-papp", "stop").expect(t, command.ExitOK)
		s.expectRunningTasks(0)
	})
}

const followingProject = `
services:
  db: {image: "%s", restart: always}
  web: {image: web, restart: always, depends_on: {db: {condition: service_healthy, restart: true}}}
  front: {image: front, restart: always, depends_on: {web: {condition: service_started, restart: true}}}
  mail: {image: mail, restart: always, depends_on: [db]}
`

func TestDependentRestartsOnceItsDependencyIsReady(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		expectTasks := func(want int) {
			t.Helper()
			s.expectTaskCount("app_web", want)
			s.expectTaskCount("app_front", want)
			s.expectTaskCount("app_mail", 1)
			db, web := s.tasks("app_db"), s.tasks("app_web")
			if ready, created := db[len(db)-1].Status.AppliedAt.AsTime(), web[want-1].Meta.CreatedAt.AsTime(); created.Before(ready) {
				t.Errorf("web restarted %v before its database was ready", ready.Sub(created))
			}
		}
		s.write("stack.yml", fmt.Sprintf(followingProject, "slow:1"))
		s.everyday("up").lacks(t, "Error", "ignored")
		s.everyday("up").expect(t, command.ExitOK, "Nothing to change")
		expectTasks(1)
		s.everyday("restart", "db").expect(t, command.ExitOK)
		expectTasks(2)

		s.write("stack.yml", fmt.Sprintf(followingProject, "slow:2"))
		s.everyday("plan").expect(t, command.ExitChanges, "app_front", "it restarts after its dependency")
		s.everyday("up").expect(t, command.ExitOK)
		expectTasks(3)
		s.everyday("plan").expect(t, command.ExitOK)
		s.everyday("rollback", "-y").expect(t, command.ExitOK)
		expectTasks(4)

		s.everyday("stop", "web").expect(t, command.ExitOK)
		s.everyday("restart", "db").expect(t, command.ExitOK)
		s.expectTaskCount("app_web", 4)
		s.expectTaskCount("app_front", 4)
	})
}
