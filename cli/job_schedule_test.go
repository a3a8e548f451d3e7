package cli

import (
	"fmt"
	"testing"
	"time"

	"skep/cli/command"
	"skep/internal/testing/fakeregistry"
)

func TestServiceCommandsOnAScheduledJob(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.ctl("job", "run", "dump", "--image", "flaky", "--label", "skep.schedule=0 0 29 2 *").expect(s.t, command.ExitOK)
		s.ctl("service", "restart", "dump").expect(s.t, command.ExitError, "swarmctl job run dump")

		s.ctl("job", "run", "dump").expect(s.t, command.ExitFailed)
		s.ctl("service", "explain", "dump").expect(s.t, command.ExitOK, "Failed: run 1 failed", "The last run failed.", "swarmctl job history dump")
		s.ctl("job", "suspend", "dump").expect(s.t, command.ExitOK)
		s.ctl("service", "explain", "dump").expect(s.t, command.ExitOK, "Failed: run 1 failed", "The job is suspended.")

		s.write("repaired", "")
		s.ctl("job", "run", "dump").expect(s.t, command.ExitOK)
		s.ctl("service", "explain", "dump").lacks(s.t, "failed", "Task")
	})
}

func TestFailedRunIsListedButHoldsUpNoDeployment(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const stack = `services: {dump: {image: %s, deploy: {mode: replicated-job, labels: {skep.schedule: "0 0 29 2 *"}}}}`
		s.deploy(fmt.Sprintf(stack, "crash"))
		s.ctl("job", "run", "app_dump").expect(s.t, command.ExitFailed)
		s.deploy(fmt.Sprintf(stack, "crash"))
		s.deploy(fmt.Sprintf(stack, "web"), "--atomic")
		s.ctl("service", "update", "app_dump", "--env-add", "A=1").expect(s.t, command.ExitOK)
		s.ctl("stack", "ls").expect(s.t, command.ExitOK, "Failed", "run 1 failed")
		s.ctl("service", "ls").expect(s.t, command.ExitOK, "run 1 failed")
	})
}

func TestJobStop(t *testing.T) {
	runStackSwarm(t, 3, 1, func(s *stackSwarm) {
		s.ctl("job", "run", "-d", "plain", "--image", "once").expect(s.t, command.ExitOK)
		s.ctl("job", "stop", "plain").expect(s.t, command.ExitError, "swarmctl job rm plain")
		s.ctl("job", "run", "dump", "--image", "lingering", "--label", "skep.schedule=0 0 29 2 *",
			"--constraint", "node.hostname==w1").expect(s.t, command.ExitOK)
		s.ctl("job", "stop", "dump").expect(s.t, command.ExitOK, "has no run in progress")

		s.ctl("job", "run", "-d", "dump").expect(s.t, command.ExitOK)
		s.Wait(time.Minute)
		s.ctl("job", "run", "dump").expect(s.t, command.ExitError, "swarmctl job stop dump")
		s.ctl("job", "stop", "dump").expect(s.t, command.ExitOK)
		if n := s.runningTasks(); n != 0 {
			s.t.Errorf("%d tasks run after job stop", n)
		}
		s.ctl("job", "history", "dump").expect(s.t, command.ExitOK, "failed", "it was stopped")

		s.ctl("job", "run", "-d", "dump").expect(s.t, command.ExitOK)
		s.Wait(time.Minute)
		s.Machine("w1").Kill()
		s.ctl("job", "stop", "dump").expect(s.t, command.ExitOK, "a task may still run on node w1")
	})
}

func TestDeployWarnsOfAScheduledJobWhoseImageIsDenied(t *testing.T) {
	r := fakeregistry.New(t, fakeregistry.Behavior{Password: "secret"})
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const stack = `services: {dump: {image: "%s/dump:2", deploy: {mode: replicated-job, labels: {skep.schedule: "@yearly"}}}}`
		const warning = "scheduled job app_dump: the registry denies"
		s.deploy(fmt.Sprintf(stack, r.Host), "--resolve-image", "always").expect(s.t, command.ExitOK, warning+" "+r.Host+"/dump:2")
		// An address, because a host name would tie the resolver to the fake time of this test.
		s.deploy(fmt.Sprintf(stack, "127.0.0.1:1"), "--resolve-image", "always").lacks(s.t, warning)
		s.login(r.Host, "secret").expect(s.t, command.ExitOK)
		s.deploy(fmt.Sprintf(stack, r.Host), "--resolve-image", "always").lacks(s.t, warning)
	})
}
