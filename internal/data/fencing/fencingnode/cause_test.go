package fencingnode

import (
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
)

func TestOnlyAWitnessedStopByAClientCounts(t *testing.T) {
	t.Parallel()
	stop := []events.Action{events.ActionKill, events.ActionDie, events.ActionStop}
	for name, tc := range map[string]struct {
		actions                []events.Action
		repeated, direct, want bool
	}{
		"docker stop":    {actions: stop, want: true},
		"docker kill":    {actions: stop[:2]},
		"health check":   {actions: append([]events.Action{events.ActionHealthStatusUnhealthy}, stop...)},
		"direct stop":    {actions: stop, direct: true},
		"swarmd was out": {actions: stop, repeated: true},
	} {
		var seen taskEvents
		if tc.direct {
			seen.noteDirectStop("task")
		}
		for _, action := range tc.actions {
			seen.change(func() { seen.recordCause("task", action, !tc.repeated) })
		}
		if got := seen.causeOf("task").byClient(); got != tc.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestCheckThatCanFailDuringTheGracePeriod(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		check  container.HealthConfig
		streak int
		want   bool
	}{
		{check: container.HealthConfig{}},
		{check: container.HealthConfig{}, streak: 2, want: true},
		{check: container.HealthConfig{Interval: 5 * time.Second}},
		{check: container.HealthConfig{Interval: time.Second}, want: true},
		{check: container.HealthConfig{Interval: time.Second, Retries: 300}, streak: 10},
	} {
		c := &container.InspectResponse{
			State: &container.State{Health: &container.Health{FailingStreak: tc.streak}}, Config: &container.Config{Healthcheck: &tc.check},
		}
		if got := mayTurnUnhealthy(c, 10*time.Second); got != tc.want {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}
