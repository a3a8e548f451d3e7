package placement

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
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

// ReleaseAdvice says how to let a service that waits go to another machine. Such a service has no data, which the label
// would give up. A label from 'service update' would not outlast the next deploy.
func (d Decision) ReleaseAdvice() string {
	advice := "set " + state.LeaveBehindLabel + " under deploy.labels, and run 'swarmctl up'"
	if slices.ContainsFunc(d.Uses, func(u HostUse) bool { return u.Kind == HostPath }) {
		return "give another machine the same paths, " + advice
	}
	return advice
}

// PlatformAdvice says how a project's built image gets the platform of a node that could otherwise run it. It returns ""
// if there is no such node, or if another one can run it already.
func PlatformAdvice(s *store.Snapshot, spec *api.ServiceSpec, except *api.Node) string {
	task := spec.GetTask()
	if !state.IsProject(spec) || !state.UsesShippedImage(task) || len(task.GetPlacement().GetPlatforms()) == 0 {
		return ""
	}
	task = proto.CloneOf(task)
	task.GetContainer().Image = "" // a node whose swarmd is reconnecting will get the image again
	anyPlatform := proto.CloneOf(task)
	anyPlatform.Placement.Platforms = nil
	var lacking *api.Node
	for n := range s.Nodes.All() {
		switch {
		case n.Id == except.GetId() || !fit.Available(n) || !pair.MayServeImages(n):
		case model.Suits(n, task):
			return ""
		case model.Suits(n, anyPlatform):
			lacking = n
		}
	}
	if lacking == nil {
		return ""
	}
	return fmt.Sprintf("to run it on %s, add that node's platform to build.platforms, and run 'swarmctl up'", state.NodeName(lacking))
}
