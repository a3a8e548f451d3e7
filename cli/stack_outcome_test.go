package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/cli/command"
	"skep/model"
)

const unplaceable = "{image: web, deploy: {placement: {constraints: [node.labels.gpu==true]}}}"

func TestStackDeployStopsWhenTheRestCannotProgress(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", `
services:
  crash: {image: crash, deploy: {restart_policy: {delay: 1s}}}
  gpu: `+unplaceable+`
  web: {image: web, depends_on: [gpu]}
`)
		for range 3 {
			began := time.Now()
			s.stack("deploy").expect(s.t, command.ExitFailed, "Error: service app_crash failed", "| line 32",
				"Other services:\n  app_gpu 0/1 running", "constraints not satisfied", "Not deployed yet: app_web")
			if took := time.Since(began); took > 30*time.Second { // in fake time
				s.t.Errorf("the deployment took %s", took)
			}
			s.ctl("service", "explain", "app_crash").lacks(s.t, "service rollback")
		}
	})
}

func TestStackDeployReportsAFailureRatherThanATimeout(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {broken: {image: missing}}")
		s.stack("deploy").expect(s.t, command.ExitFailed)
		s.write("stack.yml", "services: {broken: {image: missing}, db: {image: slow}}")
		s.stack("deploy", "--timeout", "15s").expect(s.t, command.ExitFailed,
			"app: app_broken failed to converge", "Error: service app_broken failed", "No such image", "\n  app_db 0/1")
	})
}

func TestFailedStackDeployNamesTheWayBack(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		for _, image := range []string{"missing", "crash"} {
			s.write("stack.yml", "services: {web: {image: "+image+"}}")
			failed := s.stack("deploy")
			failed.expect(s.t, command.ExitFailed)
			failed.lacks(s.t, "stack rollback", "is ready")
		}
		s.write("stack.yml", "services: {web: {image: web}}")
		s.stack("deploy").expect(s.t, command.ExitOK)
		s.write("stack.yml", "services: {web: {image: crash}}")
		s.stack("plan").lacks(s.t, "com.docker.stack.image")
		s.stack("deploy").expect(s.t, command.ExitFailed, "run 'swarmctl stack rollback app'")
		explained := s.ctl("service", "explain", "app_web")
		explained.expect(s.t, command.ExitOK, "Last log lines of app_web.1", "| line 32")
		if strings.Count(explained.out, "update paused") != 1 {
			s.t.Errorf("the paused update is not named once:\n%s", explained.out)
		}
		s.ctl("service", "ps", "web").expect(s.t, command.ExitNotFound, `service "web" not found: did you mean app_web?`)
	})
}

func TestServiceCommandsPrintTheLogsOfTheFailedTask(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.ctl("service", "create", "web", "--image", "web").expect(s.t, command.ExitOK)
		s.ctl("service", "update", "web", "--image", "crash", "--update-on-failure", "rollback").
			expect(s.t, command.ExitFailed, "was rolled back", "Last log lines of web.1", "| line 03", "| line 32")
		s.ctl("service", "update", "web", "--image", "crash").
			expect(s.t, command.ExitFailed, "update paused", "Last log lines of web.1", "| line 32")
		s.ctl("service", "explain", "web").expect(s.t, command.ExitOK, "swarmctl service rollback web")
		s.ctl("job", "run", "once", "--image", "crash", "--restart-condition", "none").
			expect(s.t, command.ExitFailed, "Last log lines of once", "| line 32")
	})
}

func TestOnlyAChangeToWhatTheFilesSetIsAConflict(t *testing.T) {
	const file = `
services:
  cron: {image: web, deploy: {replicas: 0, labels: {schedule: daily}}}
  db: {image: "slow:%d"}
  late: {image: "web:%[1]d", deploy: {replicas: 0, labels: {schedule: daily}}, depends_on: [db]}
`
	for _, test := range []struct {
		update, flag string
		want         int
	}{
		{"--replicas 1 --force", "--preserve-scale", command.ExitOK},
		{"--force", "--prune", command.ExitOK},
		{"--label-add last-run=now", "--prune", command.ExitOK},
		{"--replicas 1 --force", "--prune", command.ExitConflict},
		{"--label-add schedule=hourly", "--preserve-scale", command.ExitConflict},
		{"--image web:other", "--preserve-scale", command.ExitConflict},
	} {
		// The deployment has already written app_cron, and has yet to write app_late.
		for _, service := range []string{"app_cron", "app_late"} {
			t.Run(service+" "+test.update+" "+test.flag, func(t *testing.T) {
				runStackSwarm(t, 1, 0, func(s *stackSwarm) {
					s.deploy(strings.ReplaceAll(fmt.Sprintf(file, 1), "slow", "web"))
					s.write("stack.yml", fmt.Sprintf(file, 2))
					done := make(chan result)
					go func() { done <- s.stack("deploy", test.flag) }()
					s.Wait(5 * time.Second)
					s.ctl(strings.Fields("service update -d "+service+" "+test.update)...).expect(s.t, command.ExitOK)
					(<-done).expect(s.t, test.want)
				})
			})
		}
	}
}

func TestOversizedStackIsAnError(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("large", strings.Repeat("x", model.MaxConfigSize))
		file := "services: {web: {image: web}}\nconfigs:\n"
		for i := range 1000 {
			file += fmt.Sprintf("  c%d: {file: large}\n", i)
		}
		s.write("stack.yml", file)
		s.stack("plan").expect(s.t, command.ExitError, "stack.yml:", "the stack is too large", "64 MiB")
	})
}

func TestUndoGivesNoAdviceOnAServiceThatItHasRemoved(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {web: {image: web, restart: always}}")
		s.everyday("up").expect(t, command.ExitOK)
		s.write("stack.yml", "services: {web: {image: web, restart: always}, new: {image: crash, restart: always}}")
		for _, r := range []result{s.everyday("up"), s.stack("deploy", "--compose", "--atomic")} {
			r.expect(t, command.ExitFailed, "service app_new failed", "| line 32", "has removed the new service app_new")
			r.lacks(t, "ps --all", "task logs")
		}
		s.everyday("status").expect(t, command.ExitOK, "was rolled back", "revision 4 failed with the error: service app_new failed")
		s.write("stack.yml", "services: {web: {image: crash, restart: always}}")
		r := s.everyday("up")
		r.expect(t, command.ExitFailed, "See 'swarmctl service ps --all app_web'")
		r.lacks(t, "has removed")
	})
}
