package cli

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"skep/agent/exec/fake"
	"skep/api"
	"skep/cli/command"
)

const upstreamStack = `
services:
  app: {image: "app:%d", restart: always, healthcheck: {test: check}}
  front: {image: "%s", restart: always, depends_on: [app], deploy: {update_config: {failure_action: %s}}}
`

func TestPlainDependencyWaitsForTheName(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		start     time.Duration
		onFailure string
	}{
		"within the minute":         {25 * time.Second, "pause"},
		"later with a pause":        {100 * time.Second, "pause"},
		"later with a rollback":     {100 * time.Second, "rollback"},
		"just after the first exit": {62 * time.Second, "rollback"},
	} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				var resolvesAt, exits atomic.Int64
				s.Machine(s.via).Script = func(task *api.Task) fake.Script {
					switch image := task.GetSpec().GetContainer().GetImage(); {
					case strings.HasPrefix(image, "app"):
						resolvesAt.Store(time.Now().Add(test.start).UnixNano())
						return fake.Script{Starting: test.start}
					case strings.HasPrefix(image, "front") && time.Now().UnixNano() < resolvesAt.Load():
						exits.Add(1)
						return fake.Script{Run: 200 * time.Millisecond, ExitCode: 1}
					}
					return s.script(task)
				}
				for version := range 2 {
					s.deploy(fmt.Sprintf(upstreamStack, version, fmt.Sprint("front:", version), test.onFailure), "--compose").
						expect(s.t, command.ExitOK, "waits up to a minute for the name of app_app")
				}
				s.write("stack.yml", fmt.Sprintf(upstreamStack, 2, "crash", test.onFailure))
				s.stack("deploy", "--compose", "--atomic").expect(s.t, command.ExitFailed, "Stack app was rolled back to revision 2")
				s.expectImages("app=app:1", "front=front:1")
				startedAnyway := exits.Load() > 0
				if startedAnyway != (test.start > time.Minute) {
					s.t.Errorf("front has exited %d times for lack of the name", exits.Load())
				}
			})
		})
	}
}
