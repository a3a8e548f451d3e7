package model

import (
	"time"

	"skep/api"
)

// exitedSinceStart reports whether t exited after the latest update of s was started or resumed.
// Timestamps decide, unless they contradict the order of the writes: then the clock was set back.
func exitedSinceStart(s *api.Service, t *api.Task) bool {
	started := s.GetUpdateStatus().GetStartedAt().AsTime()
	seemsLater := !StateChangedAt(t).Before(started)
	if s.GetMeta().GetUpdatedAt() == nil || t.GetMeta().GetUpdatedAt() == nil {
		return seemsLater
	}
	serviceWritten, taskWritten := s.GetMeta().GetUpdatedAt().AsTime(), t.GetMeta().GetUpdatedAt().AsTime()
	serviceVersion, taskVersion := s.GetMeta().GetVersion().GetIndex(), t.GetMeta().GetVersion().GetIndex()
	unchangedSinceStart := serviceWritten.Sub(started).Abs() < time.Second
	switch {
	case taskVersion > serviceVersion && taskWritten.Before(started):
		return true // the clock went back between the start and the exit
	case unchangedSinceStart && taskVersion < serviceVersion && taskWritten.After(serviceWritten):
		return false // it went back between the exit and the start
	case !unchangedSinceStart && serviceWritten.Before(started):
		return true // the order is unknown, and a failure must not be missed
	}
	return seemsLater
}
