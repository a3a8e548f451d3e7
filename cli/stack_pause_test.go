package cli

import (
	"fmt"
	"testing"
	"time"

	"skep/agent/exec/fake"
	"skep/api"
	"skep/cli/command"
)

// pauseDeploy leaves a deploy running whose old worker takes twelve minutes to stop, which exceeds the default timeout.
func (s *stackSwarm) pauseDeploy() {
	const file = "services: {worker: {image: 'queue:%d', stop_grace_period: 30m}}"
	s.Machine("m1").Script = func(*api.Task) fake.Script { return fake.Script{Stopping: 12 * time.Minute} }
	s.deploy(fmt.Sprintf(file, 1))
	s.deploy(fmt.Sprintf(file, 2), "--atomic", "--detach")
	s.Wait(10 * time.Second)
}

func TestDefaultTimeoutOfStackWaitPausesWithTheDeploy(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.pauseDeploy()
		s.ctl("stack", "wait", "app", "--timeout", "20s").expect(s.t, command.ExitTimeout, "timed out after 20s", "grace period of 30m")
		s.ctl("stack", "wait", "app").expect(s.t, command.ExitOK, "Stack app has converged")
	})
}

func TestTimeoutOfARepeatedDeployEndsOnlyThatCommand(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.pauseDeploy()
		s.stack("deploy", "--atomic", "--timeout", "20s").expect(s.t, command.ExitTimeout, "Attaching to the running deploy", "timed out after 20s")
		s.stack("deploy", "--atomic").expect(s.t, command.ExitOK, "Attaching to the running deploy", "Stack app has converged")
		s.expectImages("worker=queue:2")
	})
}
