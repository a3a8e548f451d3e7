package deployserver

import (
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/taskhistory"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// A start often follows a repair, such as a restore. It replaces no spec, so the status of a service can still show the
// crashes or the failed update from before.

// statusSince returns the status c of v, ignoring failures from before the start operation began. The operation then waits
// until the tasks have stayed up for a while, or fail again.
func statusSince(s *store.Snapshot, v *api.Service, c *skep.ServiceConvergence, began, now time.Time) *skep.ServiceConvergence {
	if c.State != skep.ServiceConvergence_FAILED || !failedOnlyBefore(s, v, c, began) {
		return c
	}
	c = proto.CloneOf(c)
	c.State = skep.ServiceConvergence_PROGRESSING
	c.Reason = "it has failed before, so its tasks have to last"
	c.FailedTaskId = ""
	// Other failures clear once a task has stayed up, but a paused rolling update stays paused.
	haveLasted := c.UpToDate == c.Desired && now.Sub(c.RunningSince.AsTime()) >= taskhistory.MinRecovery
	if model.UpdatePaused(v) && haveLasted {
		c.State = skep.ServiceConvergence_CONVERGED
		c.Reason = "it runs, but its last update is still paused; to complete that, run 'swarmctl service resume " + store.NameOf(v) + "'"
	}
	return c
}

// failedOnlyBefore reports whether v can still run its spec in every slot, and no task has failed since the start operation
// began.
func failedOnlyBefore(s *store.Snapshot, v *api.Service, c *skep.ServiceConvergence, began time.Time) bool {
	if c.GivenUp > 0 || c.Running > c.UpToDate {
		return false
	}
	for t := range s.TasksOf(v.Id) {
		if model.EndedByItself(t) && !state.RoutineExit(t) && model.StateChangedAt(t).After(began) {
			return false
		}
		if model.Wanted(t.DesiredState) && state.WaitOf(t).Late {
			return false
		}
	}
	return true
}
