package dispatcher

import (
	"context"
	"slices"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// stopping reports whether the session's engine is about to stop.
func (d *Dispatcher) stopping(s *session) bool {
	node, _ := d.store.Read().Nodes.Get(s.node)
	return !pair.RecordOf(node).StoppingUntil.IsZero()
}

// onlyStops removes all changes from messages but the orders to stop a task. An engine that is about to stop must not
// start replacements, because they would get no grace period.
func onlyStops(messages []*api.AssignmentsMessage) []*api.AssignmentsMessage {
	for _, message := range messages {
		if message.GetType() == api.AssignmentsMessage_COMPLETE {
			return nil // the engine would remove the containers that it omits
		}
		message.Changes = slices.DeleteFunc(message.Changes, func(change *api.AssignmentChange) bool {
			task := change.GetAssignment().GetTask()
			return task == nil || change.GetAction() != api.AssignmentChange_UPDATE || model.Wanted(task.GetDesiredState())
		})
	}
	// Each message refers to the one before it, so only the last ones can be left out.
	for len(messages) > 0 && len(messages[len(messages)-1].Changes) == 0 {
		messages = messages[:len(messages)-1]
	}
	return messages
}

// waitWhileStopping waits until the time for the engine's stop is over. An engine that restarts ends the session.
func (d *Dispatcher) waitWhileStopping(ctx context.Context, s *session) error {
	for {
		node, _ := d.store.Read().Nodes.Get(s.node)
		left := time.Until(pair.RecordOf(node).StoppingUntil)
		if left <= 0 {
			return d.endStopping(ctx, node)
		}
		if err := s.sleep(ctx, left); err != nil {
			return err
		}
	}
}

// endStopping lets an engine have new tasks again.
func (d *Dispatcher) endStopping(ctx context.Context, node *api.Node) error {
	if pair.RecordOf(node).StoppingUntil.IsZero() {
		return nil
	}
	return d.store.Update(ctx, func(tx *store.Tx) error {
		engine, ok := tx.Nodes.Get(node.GetId())
		if !ok {
			return errRemoved(node.GetId())
		}
		record := pair.RecordOf(engine)
		record.StoppingUntil = time.Time{}
		return tx.Update(pair.WithRecord(engine, record))
	})
}

// stoppedBehindAgent reports whether an exit follows a signal that the agent has not sent: from a direct stop, or from a
// machine that stops its engine before the order has reached it. The agent then reports a success or a failure.
func stoppedBehindAgent(t *api.Task, reported api.TaskState) bool {
	if reported != api.TaskState_COMPLETE && reported != api.TaskState_FAILED {
		return false
	}
	return state.HasDirectStop(t) || state.StopOf(t).Code == state.StopEngineRestarted
}
