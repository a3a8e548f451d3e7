package model

import (
	"time"

	"skep/api"
	"skep/internal/state"
)

const (
	// minRestartDelay is the shortest delay after a task that did not last, whatever the restart policy.
	minRestartDelay = time.Second
	// lastingLifetime is how long a task must exist to be restarted sooner than that.
	lastingLifetime = 10 * time.Second
)

// TriesAfter returns the consecutive failure count for the replacement of last. It is 0 if
// backoff is disabled, or last ran long enough to reset it or is a worker that exited by design.
func TriesAfter(s *api.Service, last *api.Task) int {
	maxDelay := state.MaxRestartDelay(s.GetSpec())
	if maxDelay == 0 || state.RoutineExit(last) {
		return 0
	}
	before := state.Tries(last)
	// A task is created before its restart delay, which does not count as run time.
	if ran := lifetime(last) - delayAfter(s, before); ran > maxDelay {
		return 0
	}
	return before + 1
}

// RestartDelay returns the delay between last terminating and its replacement starting. It is at least
// one second if last existed for less than ten.
func RestartDelay(s *api.Service, last *api.Task) time.Duration {
	delay := delayAfter(s, TriesAfter(s, last))
	if lifetime(last) < lastingLifetime {
		return max(delay, minRestartDelay)
	}
	return delay
}

func lifetime(t *api.Task) time.Duration {
	return StateChangedAt(t).Sub(t.GetMeta().GetCreatedAt().AsTime())
}

func delayAfter(s *api.Service, tries int) time.Duration {
	delay := DefaultRestartDelay
	if d := s.GetSpec().GetTask().GetRestart().GetDelay(); d != nil {
		delay = d.AsDuration()
	}
	maxDelay := state.MaxRestartDelay(s.GetSpec())
	for ; tries > 1 && delay < maxDelay; tries-- {
		delay = min(2*max(delay, minRestartDelay), maxDelay)
	}
	return delay
}
