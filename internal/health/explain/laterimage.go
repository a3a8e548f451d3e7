package explain

import (
	"fmt"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/store"
)

// explainLaterImage explains a pending task whose image comes from a restored state, and is earlier than its data. It
// returns false for other tasks.
func explainLaterImage(s *store.Snapshot, x *claims.Index, t *api.Task, e *skep.TaskExplanation) bool {
	svc, _ := s.Services.Get(t.GetServiceId())
	later := x.LaterImage(s, svc, t)
	if later == nil {
		return explainSilentImageWitness(s, x, svc, t, e)
	}
	e.Cause = skep.TaskExplanation_LOCAL_DATA
	e.Verdict = fmt.Sprintf("The task does not start, because %s.", later)
	e.Next = fmt.Sprintf("to go on with that image, run '%s'; to go back instead, restore the data from the same backup as the swarm",
		later.UpdateCommand())
	return true
}

func explainSilentImageWitness(s *store.Snapshot, x *claims.Index, svc *api.Service, t *api.Task, e *skep.TaskExplanation) bool {
	n := x.SilentImageWitness(s, svc, t)
	if n == nil {
		return false
	}
	e.Cause = skep.TaskExplanation_LOCAL_DATA
	e.Verdict = fmt.Sprintf("The task has its image from a restored state, and waits until swarmd on node %s reports "+
		"whether a later image has run on the data.", state.NodeName(n))
	e.Next = fmt.Sprintf("bring back swarmd on %s; if no later image has run there, you can run '%s' instead",
		state.NodeName(n), claims.KeepImageCommand(svc))
	return true
}
