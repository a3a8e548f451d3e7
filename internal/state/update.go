package state

import (
	"fmt"
	"strings"

	"skep/api"
)

// Outcome classifies how an update or a rollback ended.
type Outcome uint8

// The outcomes.
const (
	// Unfinished means that the update is running or paused, or that there is none.
	Unfinished Outcome = iota
	// Succeeded means that every slot was updated, with no more failures than the spec tolerates.
	Succeeded
	// OldTasksRemain means that some start-first replacements failed and their old tasks still run.
	OldTasksRemain
	// FailedInEverySlot means that the update completed only because its spec tolerates any failure.
	FailedInEverySlot
)

const (
	updateCompleted   = "update completed"
	rollbackCompleted = "rollback completed"
	withFailures      = " with failures: "
	everySlotFailed   = withFailures + "a new task failed in every slot"
	rolledBack        = "update rolled back "
)

// CompletionMessage returns the status message that ends the update or rollback whose status is
// current. oldTasks is the number of old tasks for OldTasksRemain.
func CompletionMessage(current *api.UpdateStatus, outcome Outcome, oldTasks int) string {
	failures := ""
	switch outcome {
	case OldTasksRemain:
		failures = fmt.Sprintf("%s%d old task(s) still running", withFailures, oldTasks)
	case FailedInEverySlot:
		failures = everySlotFailed
	}
	switch {
	case current.GetState() != api.UpdateStatus_ROLLBACK_STARTED:
		return updateCompleted + failures
	case strings.HasPrefix(current.GetMessage(), rolledBack):
		return rollbackCompleted + failures + ": " + current.GetMessage() // keep the cause visible
	}
	return rollbackCompleted + failures
}

// OutcomeOf returns how the update or rollback with the given status ended.
func OutcomeOf(status *api.UpdateStatus) Outcome {
	if s := status.GetState(); s != api.UpdateStatus_COMPLETED && s != api.UpdateStatus_ROLLBACK_COMPLETED {
		return Unfinished
	}
	failures := strings.TrimPrefix(strings.TrimPrefix(status.GetMessage(), updateCompleted), rollbackCompleted)
	switch {
	case strings.HasPrefix(failures, everySlotFailed):
		return FailedInEverySlot
	case strings.HasPrefix(failures, withFailures):
		return OldTasksRemain
	}
	return Succeeded
}

// AutomaticRollbackMessage returns the status message of a rollback that a failed update starts. cause
// continues the sentence "update rolled back".
func AutomaticRollbackMessage(cause string) string { return rolledBack + cause }

// RollbackCause returns why a completed rollback took place, for display.
func RollbackCause(status *api.UpdateStatus) string {
	return PlainUpdateMessage(strings.TrimPrefix(status.GetMessage(), rollbackCompleted+": "), nil)
}

// RolledBackByItself reports whether status is that of a rollback, running or completed, that a failed update
// started.
func RolledBackByItself(status *api.UpdateStatus) bool {
	s := status.GetState()
	isRollback := s == api.UpdateStatus_ROLLBACK_STARTED || s == api.UpdateStatus_ROLLBACK_COMPLETED
	return isRollback && strings.Contains(status.GetMessage(), rolledBack)
}
