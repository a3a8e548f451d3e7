package explain

import (
	"fmt"

	"skep/api"
	"skep/api/skep"
	"skep/internal/volumes/claims"
	"skep/store"
)

// explainLaterImage explains a pending task whose image comes from a restored state, and is earlier than its data. It
// returns false for other tasks.
func explainLaterImage(s *store.Snapshot, x *claims.Index, t *api.Task, e *skep.TaskExplanation) bool {
	svc, _ := s.Services.Get(t.GetServiceId())
	later := x.LaterImage(s, svc, t)
	if later == nil {
		return false
	}
	e.Cause = skep.TaskExplanation_LOCAL_DATA
	e.Verdict = fmt.Sprintf("The task does not start, because %s.", later)
	e.Next = fmt.Sprintf("to go on with that image, run '%s'; to go back instead, restore the data from the same backup as the swarm",
		later.UpdateCommand())
	return true
}
