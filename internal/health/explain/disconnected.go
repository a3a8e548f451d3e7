package explain

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/manager/orchestrator"
	"skep/store"
)

// explainDisconnected explains a task that is kept although its node is down.
func explainDisconnected(now time.Time, s *store.Snapshot, x *claims.Index, t *api.Task, e *skep.TaskExplanation, node string) {
	svc, _ := s.Services.Get(t.GetServiceId())
	e.Cause, e.Next = skep.TaskExplanation_NODE_DOWN, "restart or reconnect "+node
	e.Verdict = fmt.Sprintf("Node %s is down, so the task's state is unknown. ", node)
	n, _ := s.Nodes.Get(t.GetNodeId())
	onlyDockerIsDown := pair.MachineOf(s.Nodes.Get, n).OnlyEngineDown()
	if onlyDockerIsDown {
		e.Next = StartDocker(pair.MachineOf(s.Nodes.Get, n))
		e.Verdict = fmt.Sprintf("Docker is down on node %s. ", node)
	}
	tie := placement.New(s, x).TieOf(svc)
	switch at, replaced := orchestrator.ReplacedAt(svc, t); {
	case !replaced:
		e.Verdict += "The task is kept in case the node returns, and is not replaced elsewhere."
	case tie.Waits && claims.CanLeave(s, svc, t.GetNodeId()):
		e.Verdict += "The service waits for that node, because " + tie.Cause() + "."
		e.Next = howToGoOn(now, s, tie)
	case at.After(now):
		e.Verdict += fmt.Sprintf("The task is replaced in %s unless the node returns (%s).", at.Sub(now).Round(time.Second), state.DisconnectGraceLabel)
		if machines := slices.Collect(pair.Machines(s.Nodes.Get, s.Nodes.All())); len(machines) > 1 {
			e.Next += fmt.Sprintf(", or replace its tasks now with 'swarmctl node drain %s'", nodeRefOf(s, t))
		}
		e.NextTry = timestamppb.New(at)
	default:
		e.Verdict += "The task is kept until another node can run its replacement."
	}
	if claims.MayHaveLocalData(t.GetSpec()) {
		if homes := x.Homes(s, t); len(homes) > 0 && homes[0].Held {
			e.Next = WithRestore(s, homes[0].Claim, now, e.Next)
		}
	}
}
