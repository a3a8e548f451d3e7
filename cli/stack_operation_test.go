package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/cli/command"
)

const operatedStack = `
services:
  db: {image: "slow:1"}
  migrate: {image: once, depends_on: {db: {condition: service_healthy}}}
  seed: {image: once}
  web: {image: "%s", restart: always, depends_on: {migrate: {condition: service_completed_successfully}}, deploy: {replicas: 2}}
  agent: {image: agent, restart: always, deploy: {mode: global}}
  nightly: {image: once, deploy: {mode: replicated-job, labels: {skep.schedule: "0 * * * *"}}}
`

func (s *stackSwarm) expectRunningTasks(want int) {
	s.t.Helper()
	got := 0
	for _, t := range s.tasks("") {
		if t.Status.State == api.TaskState_RUNNING {
			got++
		}
	}
	if got != want {
		s.t.Fatalf("%d tasks run, want %d:\n%s", got, want, s.ctl("stack", "ps", "app", "--all").out)
	}
}

// operate runs stop, start or restart, and checks that it writes one service before another.
func (s *stackSwarm) operate(verb, first, second string) {
	s.t.Helper()
	r := s.ctl("stack", verb, "app")
	r.expect(s.t, command.ExitOK)
	if _, rest, _ := strings.Cut(r.out, "service "+first); !strings.Contains(rest, "service "+second) {
		s.t.Errorf("%s must precede %s:\n%s", first, second, r.out)
	}
}

func TestStackStopsStartsAndRestartsInOrder(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.ctl("stack", "stop", "app").expect(s.t, command.ExitNotFound)
		s.deploy(fmt.Sprintf(operatedStack, "lingering:1"), "--compose")
		s.operate("stop", "app_web", "app_db")
		s.expectRunningTasks(0)
		s.Wait(time.Hour)
		s.expectTaskCount("app_nightly", 0)
		s.ctl("stack", "ls").expect(s.t, command.ExitOK, "Stopped")
		s.ctl("cluster", "health").lacks(s.t, "app_")
		s.ctl("stack", "stop", "app").expect(s.t, command.ExitOK, "Stack app has stopped")

		s.operate("start", "app_db", "app_web")
		s.expectRunningTasks(4)
		if waited := s.tasks("app_web")[2].Meta.CreatedAt.AsTime().Sub(s.tasks("app_db")[1].Meta.CreatedAt.AsTime()); waited < 20*time.Second {
			s.t.Errorf("web started %v after its database", waited)
		}
		s.operate("restart", "app_db", "app_web")
		s.expectTaskCount("app_web", 6)
		s.expectTaskCount("app_agent", 3)
		s.expectTaskCount("app_migrate", 1)
		s.expectTaskCount("app_seed", 1)
		s.expectHistory("1 Deploy: Succeeded")
		s.stack("plan", "--compose").expect(s.t, command.ExitOK)
		s.Wait(time.Hour)
		s.expectTaskCount("app_nightly", 1)
	})
}

func TestDeployStartsAStoppedStack(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy(fmt.Sprintf(operatedStack, "web:1"), "--compose")
		s.operate("stop", "app_web", "app_db")
		s.write("stack.yml", fmt.Sprintf(operatedStack, "crash"))
		s.stack("deploy", "--compose", "--atomic").expect(s.t, command.ExitFailed, "was rolled back to revision 1")
		s.expectRunningTasks(0)
		s.operate("start", "app_db", "app_web")
		s.expectRunningTasks(4)

		s.operate("stop", "app_web", "app_db")
		s.ctl("service", "restart", "app_web").expect(s.t, command.ExitOK, "is stopped with its stack")
		s.deploy(fmt.Sprintf(operatedStack, "web:2"), "--compose")
		s.ctl("service", "rollback", "app_web").expect(s.t, command.ExitOK)
		s.expectRunningTasks(4)

		// The order outlasts an undo that writes only some services.
		s.write("stack.yml", strings.Replace(fmt.Sprintf(operatedStack, "web:1"), "image: agent", "image: crash", 1))
		s.stack("deploy", "--compose", "--atomic").expect(s.t, command.ExitFailed)
		s.operate("stop", "app_web", "app_db")
	})
}

func TestStartRetriesAServiceButNoMigration(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", `
services:
  looping: {image: flaky}
  ended: {image: flaky, deploy: {restart_policy: {condition: none}}}
  migrate: {image: flaky, deploy: {mode: replicated-job}}`)
		s.stack("deploy").expect(s.t, command.ExitFailed)
		s.Wait(time.Minute)
		s.ctl("stack", "stop", "app").expect(s.t, command.ExitOK)
		s.ctl("cluster", "health").lacks(s.t, "app_")
		s.write("repaired", "")
		s.ctl("stack", "start", "app").expect(s.t, command.ExitOK, "app_migrate had not completed")
		s.ctl("job", "run", "app_migrate").expect(s.t, command.ExitError, "did not run")
		s.expectRunningTasks(2)
		s.deploy("services: {migrate: {image: flaky, deploy: {mode: replicated-job}}}")
		s.ctl("stack", "services", "app").expect(s.t, command.ExitOK, "1 completed")
	})
}

func TestStackWithAStoppedMigrationHasNotConverged(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("stack.yml", "services: {web: {image: web}, migrate: {image: flaky, deploy: {mode: replicated-job}}}")
		s.stack("deploy", "--timeout", "30s").expect(s.t, command.ExitTimeout)
		s.ctl("stack", "stop", "app").expect(s.t, command.ExitOK)
		s.ctl("stack", "start", "app").expect(s.t, command.ExitOK)
		s.ctl("stack", "ls").expect(s.t, command.ExitOK, "Stalled", "app_migrate is stopped while other services run")
	})
}

func TestRestartDoesNotSpreadAFailedUpdate(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy("services: {web: {image: 'web:1', deploy: {replicas: 2}}}")
		s.write("stack.yml", "services: {web: {image: flaky, deploy: {replicas: 2}}}")
		s.stack("deploy").expect(s.t, command.ExitFailed)
		s.ctl("stack", "restart", "app").expect(s.t, command.ExitError, "swarmctl stack rollback app")
	})
}

func TestStopInTheMiddleOfAnUpdate(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const stack = "services: {web: {image: 'slow:%d', deploy: {replicas: 2, update_config: {order: start-first}}}}"
		s.deploy(fmt.Sprintf(stack, 1))
		_, wait := s.start("stack.yml", fmt.Sprintf(stack, 2))
		s.ctl("stack", "stop", "app").expect(s.t, command.ExitConflict, "is being deployed")
		s.ctl("stack", "cancel", "app").expect(s.t, command.ExitOK)
		wait()
		s.ctl("stack", "stop", "app").expect(s.t, command.ExitOK)
		s.Wait(30 * time.Minute)
		s.expectRunningTasks(0)
		s.ctl("stack", "start", "app").expect(s.t, command.ExitOK)
		s.expectRunningTasks(2)
	})
}

func TestStopSurvivesItsLeaderAndADrain(t *testing.T) {
	runStackSwarm(t, 3, 0, func(s *stackSwarm) {
		s.deploy(fmt.Sprintf(operatedStack, "lingering:1"), "--compose")
		done := make(chan result, 1)
		go func() { done <- s.ctl("stack", "stop", "app") }()
		s.Wait(2 * time.Second)
		s.Machine("m1").Kill()
		(<-done).expect(s.t, command.ExitOK, "Stack app has stopped")
		s.ctl("node", "drain", "m2").expect(s.t, command.ExitOK)
		s.ctl("stack", "ls").expect(s.t, command.ExitOK, "Stopped")
		s.Wait(time.Minute)
		s.operate("start", "app_db", "app_web")
	})
}

func TestStopNeedsTheRightToDeploy(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.write("script", "admin")
		s.deploy(adminStack)
		ci := s.deployUser()
		ci("stack", "stop", "other").expect(s.t, command.ExitError, "needs the grant")
		ci("stack", "stop", "app").expect(s.t, command.ExitError, "needs the grant")
		s.deploy("services: {proxy: {image: 'web:2'}}")
		for _, verb := range []string{"stop", "start", "restart"} {
			ci("stack", verb, "app").expect(s.t, command.ExitOK)
		}
	})
}
