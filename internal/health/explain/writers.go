package explain

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
)

// explainWriter explains a task that waits for an earlier container to let go of its data. It returns false for other tasks.
func (x *Explainer) explainWriter(t *api.Task, e *skep.TaskExplanation) bool {
	if !claims.MayHaveLocalData(t.GetSpec()) {
		return false
	}
	w := x.awaitedWriter(t)
	if w == nil {
		return x.explainUnknownWriter(t, e)
	}
	if reason := t.GetStatus().GetErr(); reason != "" && reason != w.String() {
		return false // it would not start without that container either
	}
	node := state.NodeName(w.Node)
	e.Cause = skep.TaskExplanation_PREDECESSOR
	e.Verdict = fmt.Sprintf("The task is waiting for an earlier task to stop on node %s: task %s may still write to %s.",
		node, w.TaskID, claims.DataName(w.Data))
	e.Next = fmt.Sprintf("wait for its stop grace period, or run 'docker stop %s' on %s", w.Container, node)
	return true
}

// explainUnknownWriter explains a pending task of a restored swarm that waits out a stop grace period.
func (x *Explainer) explainUnknownWriter(t *api.Task, e *skep.TaskExplanation) bool {
	if t.GetNodeId() != "" || t.GetStatus().GetErr() != "" {
		return false
	}
	home, until := x.claims().UnknownWriter(x.snapshot, t)
	if !until.After(x.now) {
		return false
	}
	node, data := state.NodeName(home.Node), claims.DataName(home.Claim.Volume)
	e.Cause, e.NextTry = skep.TaskExplanation_PREDECESSOR, timestamppb.New(until)
	e.Verdict = fmt.Sprintf("The swarm was restored, and node %s does not report whether a later task still writes to %s. "+
		"The task waits %s more for that one to stop.", node, data, until.Sub(x.now).Round(time.Second))
	e.Next = fmt.Sprintf("wait; or, if no container on %s uses %s, run '%s'", node, data, claims.ConfirmCommand(x.snapshot, home.Claim))
	return true
}

// awaitedWriter returns the earlier container on the node to which t goes, or nil.
func (x *Explainer) awaitedWriter(t *api.Task) *claims.TaskWriter {
	s, index := x.snapshot, x.claims()
	if n, assigned := s.Nodes.Get(t.GetNodeId()); assigned {
		return index.EarlierWriter(s, n, t)
	}
	if homes := index.Homes(s, t); len(homes) > 0 {
		if w := index.EarlierWriter(s, homes[0].Node, t); w != nil {
			return w
		}
	}
	return index.EarlierWriterAnywhere(s, t)
}
