package hostsettingsnode

import (
	"testing"

	"github.com/moby/moby/api/types/container"
)

func TestClientWaitsForItsOwner(t *testing.T) {
	t.Parallel()
	checked := func(status container.HealthStatus, failures int) container.State {
		return container.State{Running: true, Health: &container.Health{Status: status, FailingStreak: failures}}
	}
	for name, c := range map[string]struct {
		owner            container.State
		started, healthy bool
	}{
		"it does not run": {container.State{}, false, false},
		"it has no check": {container.State{Running: true}, true, true},
		"it connects":     {checked(container.Starting, 0), true, false},
		"it is healthy":   {checked(container.Healthy, 0), true, true},
		"it reconnects":   {checked(container.Healthy, 4), true, false},
	} {
		if started, healthy := mayJoin(&c.owner, false), mayJoin(&c.owner, true); started != c.started || healthy != c.healthy {
			t.Errorf("%s: got %v for service_started, and %v for service_healthy", name, started, healthy)
		}
	}
}
