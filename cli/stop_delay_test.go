package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/cli/command"
)

// runningTasks counts the tasks that their nodes report as running, whether or not they are wanted.
func (s *stackSwarm) runningTasks() (n int) {
	for _, t := range s.tasks("") {
		if t.GetStatus().GetState() == api.TaskState_RUNNING {
			n++
		}
	}
	return n
}

func TestDefaultTimeoutDoesNotCountStopDelays(t *testing.T) {
	const file = `services: {web: {image: "web:1", deploy: {replicas: 2, labels: {skep.stop.delay: 6m}}}}`
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy(file)
		began := time.Now()
		s.deploy(strings.Replace(file, "web:1", "web:2", 1)).expect(s.t, command.ExitOK, "app_web.1: it keeps serving for 6m0s")
		if took := time.Since(began); took < 12*time.Minute { // in fake time
			s.t.Errorf("the deployment took %s, less than two stop delays", took)
		}
		s.ctl("service", "scale", "app_web=1", "--timeout", "5s").expect(s.t, command.ExitTimeout, "it keeps serving")
		s.ctl("service", "update", "-d", "app_web", "--label-add", "skep.stop.delay=11m").expect(s.t, command.ExitOK)
		s.ctl("service", "wait", "app_web").expect(s.t, command.ExitOK)
	})
}

func TestCommandsReturnOnceTheTasksHaveEnded(t *testing.T) {
	const file = `services: {db: {image: lingering, deploy: {replicas: %d, labels: {skep.stop.delay: 20s}}}}`
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		leaves := func(want int, r result) {
			s.t.Helper()
			if r.expect(s.t, command.ExitOK); s.runningTasks() != want {
				s.t.Errorf("%d tasks run, want %d:\n%s", s.runningTasks(), want, r.errs)
			}
		}
		leaves(3, s.deploy(fmt.Sprintf(file, 3)))
		leaves(2, s.deploy(fmt.Sprintf(file, 2)))
		leaves(1, s.ctl("service", "update", "app_db", "--replicas", "1"))
		leaves(0, s.ctl("service", "scale", "app_db=0"))

		leaves(2, s.ctl("service", "create", "agent", "--image", "lingering", "--mode", "global"))
		leaves(1, s.ctl("service", "update", "agent", "--constraint-add", "node.hostname==w1"))
	})
}

func TestScaleDownDoesNotWaitForADownNode(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		s.ctl("service", "create", "db", "--image", "lingering", "--constraint", "node.hostname==w1").expect(s.t, command.ExitOK)
		s.Machine("w1").Kill()
		s.ctl("service", "scale", "db=0").expect(s.t, command.ExitOK, "a task may still run on node w1, which is down")
	})
}

func TestForcedDrainEndsAStopDelay(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		s.ctl("network", "create", "back").expect(s.t, command.ExitOK)
		s.ctl("service", "create", "web", "--image", "web", "--network", "back", "--label", "skep.stop.delay=1h",
			"--constraint", "node.hostname==w1").expect(s.t, command.ExitOK)
		s.ctl("service", "update", "-d", "web", "--replicas", "0", "--network-rm", "back").expect(s.t, command.ExitOK)
		s.Wait(time.Minute)
		s.ctl("task", "explain", s.tasks("web")[0].Id).expect(s.t, command.ExitOK, "until its stop delay is over")
		s.ctl("network", "rm", "back").expect(s.t, command.ExitError, "is in use by task")
		s.ctl("node", "drain", "w1", "--wait", "--timeout", "5s").expect(s.t, command.ExitTimeout, "it keeps serving for 1h")
		if got := s.runningTasks(); got != 1 {
			s.t.Fatalf("%d tasks run during the delay, want 1", got)
		}
		s.ctl("node", "drain", "w1", "--force", "--wait", "--timeout", "5s").expect(s.t, command.ExitOK)
		if got := s.runningTasks(); got != 0 {
			s.t.Errorf("%d tasks run after a forced drain", got)
		}
	})
}

func TestDefaultRebalanceDeadlineDoesNotCountStopDelays(t *testing.T) {
	runStackSwarm(t, 1, 1, func(s *stackSwarm) {
		s.ctl("node", "pause", "w1").expect(s.t, command.ExitOK)
		s.ctl("service", "create", "web", "--image", "web", "--replicas", "4", "--label", "skep.stop.delay=11m").
			expect(s.t, command.ExitOK)
		s.ctl("node", "activate", "w1").expect(s.t, command.ExitOK)
		s.ctl("cluster", "rebalance", "--apply").expect(s.t, command.ExitOK, "2/2 tasks done")
	})
}
