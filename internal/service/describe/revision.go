package describe

import (
	"fmt"

	"skep/api/skep"
)

// RevisionAction says what led to a revision: "Rollback to 3".
func RevisionAction(r *skep.StackRevision) string {
	action := "Deploy"
	if r.Restores != 0 {
		action = fmt.Sprintf("Rollback to %d", r.Restores)
	} else if r.Rollback {
		action = fmt.Sprintf("Undo of %d", r.Number-1)
	}
	if r.Size == 0 {
		action += " (too large to keep)"
	}
	return action
}
