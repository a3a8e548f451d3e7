package cli

import (
	"testing"

	"skep/cli/command"
)

func TestDeployOfAServiceThatExitsCleanly(t *testing.T) {
	t.Parallel()
	const (
		exited  = "app_api: it exited with status 0 and is not running"
		givenUp = "app_api.1: it exited with status 0 and will not be restarted"
	)
	for name, c := range map[string]struct {
		keys, condition string
		status          int
		want            string
	}{
		"nothing declared":    {"", "service_started", command.ExitOK, exited},
		"health check":        {"healthcheck: {test: [CMD, check]},", "service_started", command.ExitFailed, givenUp},
		"awaited as healthy":  {"", "service_healthy", command.ExitFailed, givenUp},
		"awaited to complete": {"healthcheck: {test: [CMD, check]},", "service_completed_successfully", command.ExitOK, "has converged"},
	} {
		t.Run(name, func(t *testing.T) {
			runStackSwarm(t, 1, 0, func(s *stackSwarm) {
				s.write("stack.yml", "services: {api: {image: once, "+c.keys+" deploy: {restart_policy: {condition: on-failure}}}, "+
					"web: {image: web, depends_on: {api: {condition: "+c.condition+"}}}}")
				r := s.stack("deploy", "--stable", "15s")
				if r.expect(s.t, c.status, c.want); c.want != exited {
					r.lacks(s.t, exited)
				}
			})
		})
	}
}
