package cli

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"skep/agent/exec/fake"
	"skep/api"
	"skep/cli/command"
)

func TestStartIgnoresTheFailuresBeforeARepair(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		// onFailure is the failure_action of an update that fails, or "" for crashes without an update.
		onFailure string
		stops     bool
	}{
		"crash loop":                    {},
		"stopped crash loop":            {stops: true},
		"paused update":                 {onFailure: "pause"},
		"stopped paused update":         {onFailure: "pause", stops: true},
		"stopped update that has ended": {onFailure: "continue", stops: true},
	} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				const project = "services: {hub: {image: 'hub:%d', restart: always, deploy: {update_config: {failure_action: %s}}}}"
				var damaged atomic.Bool
				s.Machine("m1").Script = func(t *api.Task) fake.Script {
					if damaged.Load() {
						return fake.Script{Run: 2 * time.Second, ExitCode: 7}
					}
					return s.script(t)
				}
				damaged.Store(c.onFailure == "")
				s.write("stack.yml", fmt.Sprintf(project, 1, "pause"))
				s.stack("deploy", "--compose")
				if c.onFailure != "" {
					damaged.Store(true)
					s.write("stack.yml", fmt.Sprintf(project, 2, c.onFailure))
					s.stack("deploy", "--compose").expect(s.t, command.ExitFailed)
				}
				s.Wait(time.Minute)
				s.everyday("start").expect(s.t, command.ExitFailed, "non-zero exit (7)")

				if c.stops {
					s.everyday("stop").expect(s.t, command.ExitOK)
				}
				s.Wait(time.Second)
				damaged.Store(false)
				s.Wait(10 * time.Second)
				s.everyday("start").expect(s.t, command.ExitOK, "Stack app has started")
				s.expectRunningTasks(1)
			})
		})
	}
}
