package explain

import (
	"fmt"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/manager/orchestrator"
	"skep/store"
)

// explainMove adds what a drain or rebalance is doing with the running task t, if anything.
func explainMove(now time.Time, s *store.Snapshot, t *api.Task, e *skep.TaskExplanation) {
	m := orchestrator.NewMoveReporter(s, now).On(t)
	switch {
	case m == nil:
	case m.State == skep.TaskMove_CANCELLED:
		e.Verdict += fmt.Sprintf(" A rebalance left it there: %s.", m.Reason)
	case m.TargetNodeId != "":
		e.Verdict += fmt.Sprintf(" A rebalance is moving it to %s: %s.", m.TargetHostname, m.Reason)
	default:
		e.Verdict += fmt.Sprintf(" The node is draining: %s.", m.Reason)
		if m.State == skep.TaskMove_BLOCKED {
			e.Next = fmt.Sprintf("the drain stops it in %s; to stop it now, run 'swarmctl node drain --force %s'",
				m.Deadline.AsTime().Sub(now).Round(time.Second), nodeRefOf(s, t))
		}
	}
}
