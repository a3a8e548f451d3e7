package readiness

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// The raised retries of a task last verdict.RecoveryLimit if its health check fails at once, and many times as long
// if it hangs. So the leader also goes by the clock. A new leader starts that clock again.

// reportDelay is how late an inventory may show a failed health check.
const reportDelay = time.Minute

// streak is a series of failed health checks.
type streak struct {
	failures uint32
	// began is when the first was seen, and grew when the last was.
	began, grew time.Time
}

// with returns the streak after a new count. After a long gap, as in a stall, the check may have passed in between.
func (s streak) with(failures uint32, check *api.HealthConfig, now time.Time) streak {
	interval := cmp.Or(check.GetInterval().AsDuration(), state.DefaultCheckInterval)
	timeout := cmp.Or(check.GetTimeout().AsDuration(), state.DefaultCheckTimeout)
	switch {
	case failures == s.failures:
		return s
	case failures < s.failures, now.Sub(s.grew) > interval+timeout+reportDelay:
		return streak{failures: failures, began: now, grew: now}
	}
	return streak{failures: failures, began: s.began, grew: now}
}

func (s streak) isTooLong(check *api.HealthConfig) bool {
	retries := cmp.Or(max(check.GetRetries(), 0), state.DefaultCheckRetries)
	return s.failures >= uint32(retries) && s.grew.Sub(s.began) >= verdict.RecoveryLimit
}

// timeFailingChecks returns the streaks by task ID, continuing the earlier ones. It ends the tasks whose streak is too long.
func (w *Watcher) timeFailingChecks(ctx context.Context, s *store.Snapshot, earlier map[string]streak) map[string]streak {
	streaks := map[string]streak{}
	for _, inventory := range collection.Inventories().All(s) {
		for _, c := range inventory.GetReport().GetContainers() {
			t, _ := s.Tasks.Get(c.TaskId)
			fails := inventory.Error == "" && c.State == skep.TaskContainer_RUNNING && c.FailedChecks > 0
			if !fails || state.CheckRetries(t) == 0 {
				continue
			}
			check := t.GetSpec().GetContainer().GetHealthcheck()
			streaks[c.TaskId] = earlier[c.TaskId].with(c.FailedChecks, check, time.Now())
			if streaks[c.TaskId].isTooLong(check) {
				w.endUnhealthy(ctx, c.TaskId)
			}
		}
	}
	return streaks
}

func (w *Watcher) endUnhealthy(ctx context.Context, taskID string) {
	err := w.Store.Update(ctx, func(tx *store.Tx) error {
		stored, _ := tx.Tasks.Get(taskID)
		if !isReady(stored) || state.WaitOf(stored).EndedByLeader() {
			return nil
		}
		t := model.Shallow(stored)
		state.SetWait(t, state.Wait{Unhealthy: true, Failure: state.UnhealthyError})
		return tx.Update(t)
	})
	if err != nil && ctx.Err() == nil { // the next failure tries again
		w.Log.WarnContext(ctx, "failed to stop an unhealthy task", slog.String("task.id", taskID), slog.Any("error", err))
	}
}
