package cli

import (
	"fmt"
	"testing"

	"skep/agent/exec/fake"
	"skep/api"
	"skep/cli/command"
)

func TestMissingTagLeavesTheOnlyReplicaRunning(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]string{
		"pause": "failure_action: pause", "rollback": "failure_action: rollback", "continue": "failure_action: continue",
		"start-first": "order: start-first", "start-first continue": "order: start-first, failure_action: continue",
	} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				file := "services: {web: {image: '%s', deploy: {update_config: {" + config + "}}}}"
				s.deploy(fmt.Sprintf(file, "web:1"))
				first := s.tasks("app_web")[0].Id
				s.write("stack.yml", fmt.Sprintf(file, "missing"))
				for _, flags := range [][]string{{"--atomic"}, nil, {"--atomic"}, nil} {
					s.stack("deploy", flags...).expect(s.t, command.ExitFailed, "No such image")
					if t := s.tasks("app_web")[0]; t.Id != first || t.DesiredState != api.TaskState_RUNNING {
						s.t.Fatalf("after a deploy with %q, the working task is gone: %v", flags, t)
					}
				}
				s.Machine("m1").Script = func(*api.Task) fake.Script { return fake.Script{} } // the tag is pushed
				s.stack("deploy").expect(s.t, command.ExitOK, "has converged")
				s.expectImages("web=missing:latest")
				s.ctl("service", "rollback", "app_web").expect(s.t, command.ExitOK)
				s.expectImages("web=web:1")
			})
		})
	}
}
