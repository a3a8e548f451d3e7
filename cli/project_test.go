package cli

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/agent/exec/fake"
	"skep/api"
	"skep/cli/command"
	"skep/cli/output"
	"skep/cli/stackcmd"
)

// everyday runs a project command on stack.yml.
func (s *stackSwarm) everyday(args ...string) result {
	if args[0] == "up" || args[0] == "plan" {
		args = append(args, "--pull", "never")
	}
	return s.ctl(append([]string{"-f", filepath.Join(s.dir, "stack.yml"), "-papp"}, args...)...)
}

const everydayProject = `
services:
  db: {image: "db:%d", container_name: postgres, configs: [tuning]}
  migrate: {image: once, depends_on: [db]}
  web: {image: "%s", depends_on: {migrate: {condition: service_completed_successfully}}}
  mail: {image: mail}
  debug: {image: debug, profiles: [tools]}
  other: {image: debug, profiles: [tools]}
configs:
  tuning: {content: "v%[1]d"}
`

func TestUpIsUndoneOnceADeployHasSucceeded(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		up := func(image string) result {
			s.write("stack.yml", "services: {web: {image: '"+image+"'}}")
			return s.everyday("up", "-d")
		}
		for _, image := range []string{"crash:1", "crash:2"} {
			up(image).expect(t, command.ExitFailed, "its services stay")
			s.expectNames("service", "app_web")
		}
		up("web:1").expect(t, command.ExitOK, "Deployed revision 3 in ")
		up("web:1").expect(t, command.ExitOK, "Nothing to change")
		up("crash:3").expect(t, command.ExitFailed, "rolled back to revision 3")
		up("web:2").expect(t, command.ExitOK)
		s.everyday("rollback", "-y").expect(t, command.ExitOK, "web:2 -> web:1")
		s.write("stack.yml", "services: {web: {image: slow}}")
		s.everyday("up", "--wait-timeout", "9").expect(t, command.ExitFailed, "timed out after 9s", "rolled back")
	})
}

func TestUpSelectsServices(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", fmt.Sprintf(everydayProject, 1, "lingering:1"))
		s.everyday("up", "wbe").expect(t, command.ExitError, `no service "wbe"`, "web")
		s.everyday("up", "postgres").expect(t, command.ExitOK)
		s.expectNames("service", "app_db")
		s.everyday("up", "web", "debug").expect(t, command.ExitOK)
		s.everyday("up", "--remove-orphans", "mail").lacks(t, "Error", "not selected")
		s.expectNames("service", "app_db", "app_debug", "app_mail", "app_migrate", "app_web")
		s.everyday("plan").expect(t, command.ExitOK, "matches its files")
		s.operate("stop", "app_web", "app_db") // the order outlasts a deploy of other services
		s.everyday("start").expect(t, command.ExitOK)

		s.everyday("up", "--force-recreate", "web").expect(t, command.ExitOK)
		s.expectTaskCount("app_web", 3)
		s.everyday("up", "--force-recreate", "migrate").expect(t, command.ExitError, "swarmctl job run app_migrate")
		s.everyday("plan").expect(t, command.ExitOK)

		s.write("stack.yml", fmt.Sprintf(everydayProject, 2, "web:2"))
		s.everyday("up", "--no-deps", "web").lacks(t, "Error", "tuning")
		s.expectTaskCount("app_web", 4)
		s.expectTaskCount("app_db", 2)
		s.everyday("plan", "mail").expect(t, command.ExitOK, "only the selected services")
		s.everyday("plan").expect(t, command.ExitChanges, "db:1 -> db:2")

		s.write("stack.yml", "services: {mail: {image: mail}}")
		s.everyday("up").expect(t, command.ExitOK, "--remove-orphans removes it")
		s.everyday("up", "--remove-orphans").expect(t, command.ExitOK)
		s.expectNames("service", "app_mail")
	})
}

func TestSingleServicesStopAndStart(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy(fmt.Sprintf(everydayProject, 1, "web"), "--compose")
		for _, step := range []struct {
			command string
			running int
		}{{"stop", 0}, {"start postgres", 1}, {"stop db", 0}, {"start web", 2}, {"restart web", 2}, {"stop db", 1}, {"up", 3}} {
			s.everyday(strings.Fields(step.command)...).expect(t, command.ExitOK)
			s.expectRunningTasks(step.running)
		}
		s.expectTaskCount("app_web", 3)
		s.expectTaskCount("app_migrate", 1)
		s.everyday("restart", "migrate").expect(t, command.ExitError, "swarmctl job run app_migrate")
		s.everyday("stop", "debug").expect(t, command.ExitNotFound, "db, mail, migrate, web")
	})
}

func TestAServiceMustStayUpAfterAStop(t *testing.T) {
	for _, verb := range []string{"up", "start", "restart"} {
		t.Run(verb, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				s.deploy("services: {web: {image: web, restart: always}}", "--compose")
				s.everyday("stop").expect(s.t, command.ExitOK)
				s.Machine("m1").Script = func(*api.Task) fake.Script { return fake.Script{Run: 3 * time.Second, ExitCode: 1} }
				s.everyday(verb).expect(s.t, command.ExitFailed)
			})
		})
	}
}

func TestProjectFlagsBeforeTheVerb(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"-f a -n --context up -pb -f=c stop -f d": "--file a -n --context up --project-name=b --file=c stop -f d",
		"-f name=web service ls":                  "-f name=web service ls",
		"-f":                                      "-f",
	} {
		got := stackcmd.ExpandProjectFlags(newRootCommand(command.NewApp(output.Streams{}, &command.Connection{})), strings.Fields(line))
		if !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%s becomes %q, want %s", line, got, want)
		}
	}
}

func TestPartialUpLeavesARunningDeployItsUndo(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy(fmt.Sprintf(everydayProject, 1, "web"), "--compose")
		s.deploy(fmt.Sprintf(everydayProject, 2, "crash"), "--compose", "--atomic", "--detach")
		s.everyday("up", "db").expect(t, command.ExitOK, "which also changes")
		s.everyday("plan").expect(t, command.ExitChanges, "web:latest -> crash")
	})
}

func TestRollbackSkipsRevisionsOfIdleServices(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy("services: {web: {image: 'web:1'}}", "--compose")
		s.deploy("services: {web: {image: 'web:2'}}", "--compose")
		s.deploy("services: {web: {image: 'web:2'}, tool: {image: tool, scale: 0}}", "--compose")
		s.everyday("rollback", "-y").expect(t, command.ExitOK, "back at revision 1")
	})
}
