package cli

import (
	"fmt"
	"testing"
)

func TestServiceCommandsOnAScheduledJob(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.ctl("job", "run", "dump", "--image", "flaky", "--label", "skep.schedule=0 0 29 2 *").expect(s.t, ExitOK)
		s.ctl("service", "restart", "dump").expect(s.t, ExitError, "swarmctl job run dump")

		s.ctl("job", "run", "dump").expect(s.t, ExitFailed)
		s.ctl("service", "explain", "dump").expect(s.t, ExitOK, "Failed: run 1 failed", "The last run failed.", "swarmctl job history dump")
		s.ctl("job", "suspend", "dump").expect(s.t, ExitOK)
		s.ctl("service", "explain", "dump").expect(s.t, ExitOK, "Failed: run 1 failed", "The job is suspended.")

		s.write("repaired", "")
		s.ctl("job", "run", "dump").expect(s.t, ExitOK)
		s.ctl("service", "explain", "dump").lacks(s.t, "failed", "Task")
	})
}

func TestFailedRunIsListedButHoldsUpNoDeployment(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		const stack = `services: {dump: {image: %s, deploy: {mode: replicated-job, labels: {skep.schedule: "0 0 29 2 *"}}}}`
		s.deploy(fmt.Sprintf(stack, "crash"))
		s.ctl("job", "run", "app_dump").expect(s.t, ExitFailed)
		s.deploy(fmt.Sprintf(stack, "crash"))
		s.deploy(fmt.Sprintf(stack, "web"), "--atomic")
		s.ctl("service", "update", "app_dump", "--env-add", "A=1").expect(s.t, ExitOK)
		s.ctl("stack", "ls").expect(s.t, ExitOK, "Failed", "run 1 failed")
		s.ctl("service", "ls").expect(s.t, ExitOK, "run 1 failed")
	})
}
