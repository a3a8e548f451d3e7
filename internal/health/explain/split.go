package explain

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// HowToUnite returns the steps that bring the users of two claims on different nodes together. It moves the side of
// stray unless only the other one can move, and returns "" if neither can.
func HowToUnite(s *store.Snapshot, kept, stray *skep.VolumeClaim) string {
	listed := slices.DeleteFunc(claims.List(s), func(c *skep.VolumeClaim) bool { return !claims.StateOf(c).Places() })
	return cmp.Or(howToBring(s, listed, stray, kept.NodeId), howToBring(s, listed, kept, stray.NodeId))
}

// howToBring returns the steps that take the users of a claim to a node, or "" if they cannot go there. A move
// overwrites no data, so a volume that both nodes have must be merged by hand and released.
func howToBring(s *store.Snapshot, listed []*skep.VolumeClaim, claim *skep.VolumeClaim, nodeID string) string {
	from, _ := s.Nodes.Get(claim.NodeId)
	to, _ := s.Nodes.Get(nodeID)
	side, _ := connected(listed, claim)
	if len(side) == 0 || model.NodeLost(from) || !canTake(s, to, side) {
		return ""
	}
	var doubled, commands []string
	var moved []*skep.VolumeClaim
	for _, c := range side {
		if !slices.ContainsFunc(listed, func(o *skep.VolumeClaim) bool { return o.Source == c.Source && o.NodeId == nodeID }) {
			moved = append(moved, c)
		} else if name := claims.DataName(c.Volume); !slices.Contains(doubled, name) {
			doubled, commands = append(doubled, name), append(commands, claims.ReleaseCommand(s, c))
		}
	}
	if slices.ContainsFunc(moved, func(c *skep.VolumeClaim) bool { return strings.HasPrefix(c.Volume, "/") || c.Source != c.Volume }) {
		return ""
	}
	for ; len(moved) > 0; _, moved = connected(moved, moved[0]) {
		commands = append(commands, fmt.Sprintf("swarmctl volume move %s --from %s --to %s",
			escape.Argument(moved[0].Volume), pair.Ref(s.Nodes.All(), from), pair.Ref(s.Nodes.All(), to)))
	}
	if len(doubled) == 0 {
		return "run '" + commands[0] + "'"
	}
	var stop string
	if down, up := scaleAround(s, side); down != "" {
		stop, commands = "run 'swarmctl service scale"+down+"', ", append(commands, "swarmctl service scale"+up)
	}
	return fmt.Sprintf("%scopy what you need of %s from %s to %s, then run '%s'",
		stop, strings.Join(doubled, " and "), state.NodeName(from), state.NodeName(to), strings.Join(commands, " && "))
}

// connected divides claims into those that shared volumes and replicas connect to first on its node, and the rest.
func connected(all []*skep.VolumeClaim, first *skep.VolumeClaim) (side, rest []*skep.VolumeClaim) {
	rest = slices.Clone(all)
	for queue := []*skep.VolumeClaim{first}; len(queue) > 0; queue = queue[1:] {
		rest = slices.DeleteFunc(rest, func(c *skep.VolumeClaim) bool {
			related := c.Volume == queue[0].Volume || claims.SlotName(c) == claims.SlotName(queue[0])
			if !related || c.NodeId != first.NodeId {
				return false
			}
			side, queue = append(side, c), append(queue, c)
			return true
		})
	}
	return side, rest
}

// canTake reports whether n can run the replicas that have some claims.
func canTake(s *store.Snapshot, n *api.Node, claimed []*skep.VolumeClaim) bool {
	replicas := transfer.Replicas(s, claimed)
	unsuited := slices.ContainsFunc(replicas, func(t *api.Task) bool { return !model.Suits(n, t.Spec) })
	return fit.Available(n) && !unsuited && transfer.WithoutRoom(s, pair.MachineOf(s.Nodes.Get, n), nil, replicas) == nil
}

// scaleAround returns the arguments of "service scale" that stop the replicas with some claims, and those that start
// them again. Each begins with a space. A scale-down keeps the lowest slots.
func scaleAround(s *store.Snapshot, claimed []*skep.VolumeClaim) (down, up string) {
	lowest := map[string]uint64{}
	for _, t := range transfer.Replicas(s, claimed) {
		lowest[t.ServiceId] = min(t.Slot, cmp.Or(lowest[t.ServiceId], t.Slot))
	}
	for _, id := range slices.Sorted(maps.Keys(lowest)) {
		kept := map[uint64]bool{}
		for t := range s.TasksOf(id) {
			if t.Slot < lowest[id] && model.Wanted(t.DesiredState) {
				kept[t.Slot] = true
			}
		}
		svc, _ := s.Services.Get(id)
		down += fmt.Sprintf(" %s=%d", store.NameOf(svc), len(kept))
		up += fmt.Sprintf(" %s=%d", store.NameOf(svc), svc.Spec.GetReplicated().GetReplicas())
	}
	return down, up
}
