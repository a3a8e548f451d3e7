package placement

import (
	"fmt"
	"strings"

	"skep/api"
	"skep/internal/state"
	"skep/internal/volumes/claims"
	"skep/model"
)

// maxNamedUses limits the uses of its host that a message names for a service.
const maxNamedUses = 3

// Reason says what a task waits for. It is empty if that is only an earlier task, which is about to stop.
func (d Decision) Reason() string {
	node := state.NodeName(d.Node)
	switch d.Rule {
	case AwaitsReconnection:
		return fmt.Sprintf("it stays on node %s, which has not reconnected yet", node)
	case AwaitsDocker:
		return fmt.Sprintf("it stays on node %s, where Docker is down", node)
	case UsesHost, NeedsProjectData:
		return fmt.Sprintf("it stays on node %s, which %s, because %s", node, condition(d.Node), d.Cause())
	}
	return ""
}

// Cause says why a service does not leave its machine. It is empty for the rules that let it leave.
func (d Decision) Cause() string {
	switch d.Rule {
	case UsesHost:
		return "it uses " + NameUses(d.Uses) + " there"
	case NeedsProjectData:
		return fmt.Sprintf("its project has %s there", claims.DataName(d.Data.Volume))
	}
	return ""
}

// NameUses lists some uses of a host for a message.
func NameUses(uses []HostUse) string {
	var names []string
	for _, u := range uses[:min(len(uses), maxNamedUses)] {
		names = append(names, fmt.Sprintf("%.200s", u))
	}
	if more := len(uses) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("%d more paths", more))
	}
	return strings.Join(names, " and ")
}

// condition says why n does not start a task.
func condition(n *api.Node) string {
	switch {
	case model.NodeLost(n):
		return "is down"
	case n.GetSpec().GetAvailability() == api.NodeSpec_DRAIN:
		return "is drained"
	case !isActive(n):
		return "is paused"
	}
	return "cannot run it now"
}

// ReleaseAdvice says how to let a service without data go to another machine. Never give it for one with data, which
// would start empty. A label from 'service update' would not outlast the next deploy.
const ReleaseAdvice = "set " + state.LocalDataLabel + "=move under deploy.labels, and run 'swarmctl up'"
