package claims

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/collection"
	"skep/internal/state/pair"
	"skep/internal/text/escape"
	"skep/model"
	"skep/store"
)

// HowToHold tells an operator why a task leaves its data, and how to prevent it.
const HowToHold = "the local-data policy is move; to wait for the node instead, run " +
	"'swarmctl cluster update --local-data hold' or set the service label " + state.LocalDataLabel + "=hold"

// List returns all claims by volume, service and slot, with the state IN_USE where it applies, and with
// their checks and doubts.
func List(s *store.Snapshot) []*skep.VolumeClaim {
	claims, x := collection.VolumeClaims().All(s), NewIndex(s)
	for _, c := range claims {
		if LeftBehind(c) {
			continue
		}
		h := x.HomeOf(s, c)
		if c.Check, c.Doubt = h.Check, h.Doubt(); inUse(s, c) {
			c.State = skep.VolumeClaim_IN_USE
		}
	}
	slices.SortFunc(claims, compareClaims)
	return claims
}

// inUse reports whether a task of the claim's slot is known to have the volume mounted, or is about to.
func inUse(s *store.Snapshot, c *skep.VolumeClaim) bool {
	svc, exists := s.Services.Named(c.Service)
	if n, _ := s.Nodes.Get(c.NodeId); !exists || model.NodeLost(n) {
		return false
	}
	tasks := s.TasksInSlot(svc.GetId(), c.Slot)
	if ofJob(c) {
		tasks = s.TasksOf(svc.GetId())
	}
	for t := range tasks {
		here := occupiesNode(t) && t.GetNodeId() == c.NodeId
		if here && slices.ContainsFunc(Mounts(svc, t), func(m Mount) bool { return m.Source == c.Source }) {
			return true
		}
	}
	return false
}

// CanLeave reports whether a task of svc would start on another node if the node with this ID failed.
func CanLeave(s *store.Snapshot, svc *api.Service, nodeID string) bool {
	for n := range s.Nodes.All() {
		if n.GetId() != nodeID && model.Suits(n, svc.GetSpec().GetTask()) {
			return true
		}
	}
	return false
}

// DataName returns "volume NAME" or "bind mount PATH".
func DataName(volume string) string {
	if isBind(volume) {
		return "bind mount " + volume
	}
	return "volume " + volume
}

// Names returns the [DataName] of each of mounts on node n, as a list.
func Names(mounts []Mount, n *api.Node) string {
	names := make([]string, len(mounts))
	for i, m := range mounts {
		names[i] = DataName(m.NameOn(n))
	}
	return strings.Join(names, " and ")
}

// SlotName returns "db.1", or the name of a job.
func SlotName(c *skep.VolumeClaim) string {
	if ofJob(c) {
		return c.Service
	}
	return fmt.Sprintf("%s.%d", c.Service, c.Slot)
}

// Summary lists claims in one line, such as "db.1 (volume data on node-1)". It names the first 20.
func Summary(claims []*skep.VolumeClaim) string {
	const limit = 20
	var names []string
	for _, c := range claims[:min(len(claims), limit)] {
		names = append(names, fmt.Sprintf("%s (%s on %s)", SlotName(c), DataName(c.Volume), c.Hostname))
	}
	if len(claims) > limit {
		names = append(names, fmt.Sprintf("and %d more", len(claims)-limit))
	}
	return strings.Join(names, ", ")
}

// ReleaseCommand returns the command that releases c.
func ReleaseCommand(s *store.Snapshot, c *skep.VolumeClaim) string { return command(s, "release", c) }

// ConfirmCommand returns the command that confirms c.
func ConfirmCommand(s *store.Snapshot, c *skep.VolumeClaim) string { return command(s, "confirm", c) }

// HowToMove returns the steps that take the data of c to another node.
func HowToMove(s *store.Snapshot, c *skep.VolumeClaim) string {
	if strings.HasPrefix(c.Volume, "/") {
		return fmt.Sprintf("scale %s to 0, copy the data, run '%s'", c.Service, ReleaseCommand(s, c))
	}
	return fmt.Sprintf("deploy with constraints that allow both nodes, run 'swarmctl volume move %s --from %s --to NODE'",
		escape.Argument(c.Volume), nodeRef(s, c))
}

func command(s *store.Snapshot, verb string, c *skep.VolumeClaim) string {
	return fmt.Sprintf("swarmctl volume %s %s --node %s", verb, escape.Argument(c.Volume), nodeRef(s, c))
}

func nodeRef(s *store.Snapshot, c *skep.VolumeClaim) string {
	claimed := &api.Node{Id: c.NodeId, Description: &api.NodeDescription{Hostname: c.Hostname}} // it may have been removed
	return pair.Ref(s.Nodes.All(), claimed)
}
