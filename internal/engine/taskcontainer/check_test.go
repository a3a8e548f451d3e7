package taskcontainer

import (
	"testing"

	"github.com/moby/moby/api/types/container"
)

func TestLastCheck(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		retries, streak int
		outputs         []string
		want            string
		killed          bool
	}{
		"healthy":                {1, 0, []string{"refused", "ok"}, "", false},
		"in its start period":    {1, 0, []string{"first", "second"}, "second", false},
		"failing":                {0, 2, []string{"first", "second"}, "second", false},
		"killed":                 {0, 3, []string{"first", "second", "third"}, "third", true},
		"probe killed with it":   {1, 9, []string{"refused", ""}, "refused", true},
		"silent after a success": {1, 1, []string{"ok", "\n"}, "no output, exit status 1", true},
		"binary":                 {1, 1, []string{"a\xff"}, "a\uFFFD", true},
	} {
		health := &container.Health{Status: container.Unhealthy, FailingStreak: c.streak}
		for _, output := range c.outputs {
			probe := &container.HealthcheckResult{Output: output}
			if output != "ok" {
				probe.ExitCode = 1
			}
			health.Log = append(health.Log, probe)
		}
		got := lastCheck(container.InspectResponse{
			State: &container.State{Health: health}, Config: &container.Config{Healthcheck: &container.HealthConfig{Retries: c.retries}},
		})
		if got.Output != c.want || got.Killed != c.killed {
			t.Errorf("%s: got %v, want %q", name, got, c.want)
		}
	}
	if got := lastCheck(container.InspectResponse{State: &container.State{}, Config: &container.Config{}}); got.Killed {
		t.Errorf("without a health check: got %v", got)
	}
}

func TestDiedBeforeStart(t *testing.T) {
	t.Parallel()
	const never, earlier = "0001-01-01T00:00:00Z", "2027-01-10T03:41:55.123456789Z"
	for name, c := range map[string]struct {
		state container.State
		want  bool
	}{
		"dead while it waited": {container.State{Dead: true, StartedAt: never}, true},
		"dead after its run":   {container.State{Dead: true, StartedAt: earlier}, false},
		"waiting":              {container.State{StartedAt: never}, false},
	} {
		if got := diedBeforeStart(&c.state); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
