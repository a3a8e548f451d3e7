package move

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/collection"
	"skep/internal/state/pair"
	"skep/internal/volumes/claims"
	"skep/internal/volumes/mounts"
	"skep/internal/volumes/operation"
	"skep/model"
	"skep/store"
)

// survey finds in one snapshot what keeps data from moving. A plan and every step of a move use the same rules.
type survey struct {
	s      *store.Snapshot
	claims []*skep.VolumeClaim
	// moves holds the moves that have not ended, and those that a plan has chosen so far.
	moves []*skep.VolumeMove
}

func newSurvey(s *store.Snapshot) *survey {
	moves := slices.DeleteFunc(collection.VolumeMoves().All(s), ended)
	return &survey{s: s, claims: claims.List(s), moves: moves}
}

func ended(m *skep.VolumeMove) bool { return m.Phase == skep.VolumeMove_ENDED }

func (v *survey) groupOf(nodeID string, volumes ...string) group {
	return groupOf(v.s, v.claims, nodeID, volumes...)
}

// leaving returns the group that m takes from its source, with some further pinned services.
func (v *survey) leaving(m *skep.VolumeMove, services ...string) group {
	names := operation.MovedNames(m)
	for _, service := range slices.Concat(m.Services, services) {
		names = append(names, tieOf(service))
	}
	return v.groupOf(m.From.NodeId, names...)
}

// atSource returns what keeps g from leaving its node, whatever the destination.
func (v *survey) atSource(g group, from *skep.MoveEndpoint) []string {
	var obstacles []string
	if _, unusable := operation.MachineOf(v.s, from); unusable != nil {
		return []string{unusable.Error()}
	}
	if len(g.claims) > maxClaims {
		return []string{fmt.Sprintf("volume %s belongs to a group with %d claims, and at most %d can move together: copy it by hand",
			g.volumes[0], len(g.claims), maxClaims)}
	}
	for _, c := range g.claims {
		switch {
		case strings.HasPrefix(c.Volume, "/"):
			obstacles = append(obstacles, fmt.Sprintf("%s keeps data in bind mount %s, which cannot be moved: "+
				"put that data into a named volume or mount it read-only, then run '%s'",
				claims.SlotName(c), c.Volume, claims.ReleaseCommand(v.s, c)))
		case c.Source != c.Volume:
			obstacles = append(obstacles, fmt.Sprintf("volume %s of %s has another name on every node: "+
				"copy it by hand, or give it a name without .Node", c.Volume, claims.SlotName(c)))
		case claims.StateOf(c).Contradicted():
			x := claims.NewIndex(v.s)
			obstacles = append(obstacles, fmt.Sprintf("volume %s on node %s is %s: %s",
				c.Volume, c.Hostname, claims.StateOf(c), x.Advice(v.s, x.CopyOf(v.s, c))))
		}
	}
	for svc := range v.s.Services.All() {
		if !model.IsGlobal(svc.GetSpec()) {
			continue
		}
		for _, volume := range g.volumes {
			if claims.MountsVolume(operation.NextTask(svc, 0), svc, volume) {
				obstacles = append(obstacles, fmt.Sprintf("global service %s mounts volume %s on every node: "+
					"remove that mount or the service for the move", store.NameOf(svc), volume))
			}
		}
	}
	return obstacles
}

// atDestination returns what keeps the group g of m from running on the destination.
func (v *survey) atDestination(g group, m *skep.VolumeMove) []string {
	machine, unusable := operation.MachineOf(v.s, m.To)
	if unusable != nil {
		return []string{unusable.Error()}
	}
	n, host := machine.Engine, m.To.Hostname
	if n.GetSpec().GetAvailability() != api.NodeSpec_ACTIVE {
		return []string{fmt.Sprintf("node %s takes no new tasks: run 'swarmctl node activate %[1]s'", host)}
	}
	var obstacles []string
	for _, c := range v.claims {
		st := claims.StateOf(c)
		gone := st == claims.Lost || st == claims.Discarded
		switch {
		case c.NodeId != n.GetId() || !slices.Contains(g.volumes, c.Volume) || st == claims.SupersededByMove || gone:
		case st.Left():
			obstacles = append(obstacles, fmt.Sprintf("%s left other data in volume %s on node %s: copy what you need, then %s",
				claims.SlotName(c), c.Volume, host, claims.HowToRemove(v.s, claims.NewIndex(v.s).CopyOf(v.s, c))))
		default:
			obstacles = append(obstacles, fmt.Sprintf("%s has its own volume %s on node %s: choose another node",
				claims.SlotName(c), c.Volume, host))
		}
	}
	partners := mounts.WithNetworkPartners(v.s, g.services)[len(g.services):]
	for _, left := range append(partners, mounts.LeftOnLocalNetworks(v.s, g.services, m.From.NodeId)...) {
		obstacles = append(obstacles, fmt.Sprintf("service %s shares a network with one that would move, but its constraints keep it on node %s: "+
			"remove its constraint node.id, and deploy", left, m.From.Hostname))
	}
	for _, svc := range g.existing(v.s) {
		obstacles = append(obstacles, portObstacles(v.s, svc, machine)...)
		switch spec := afterMove(v.s, svc, svc.GetSpec().GetTask(), m); {
		case !model.MeetsConstraints(n, spec.GetPlacement()):
			obstacles = append(obstacles, fmt.Sprintf("node %s does not meet the constraints of service %s (%s): "+
				"label the node or remove the constraint; a task stays with its data without one",
				host, store.NameOf(svc), strings.Join(spec.GetPlacement().GetConstraints(), ", ")))
		case len(pair.LacksNow(n, spec)) > 0:
			obstacles = append(obstacles, fmt.Sprintf("node %s lacks %s, which service %s needs: choose another node",
				host, state.NeedsText(pair.LacksNow(n, spec)), store.NameOf(svc)))
		case !model.Suits(n, spec):
			obstacles = append(obstacles, fmt.Sprintf("node %s lacks the platform or the socket that service %s needs: "+
				"choose another node", host, store.NameOf(svc)))
		case model.UpdatePaused(svc) && !suitsEarlierVersions(v.s, n, svc, m):
			obstacles = append(obstacles, fmt.Sprintf("the update of service %s is paused, and the version with which it restarts "+
				"cannot run on node %s: first deploy it with constraints that allow both nodes", store.NameOf(svc), host))
		}
	}
	arriving := operation.Arriving(v.s, n.GetId(), v.moves, collection.VolumeRestores().All(v.s))
	if svc := operation.WithoutRoom(v.s, machine, arriving, g.replicas(v.s, m)); svc != nil {
		obstacles = append(obstacles, operation.NoRoom(host, svc)+": make room, or choose another node")
	}
	return obstacles
}

// suitsEarlierVersions reports whether n could run the specs that the slots of svc keep while its update is paused.
func suitsEarlierVersions(s *store.Snapshot, n *api.Node, svc *api.Service, m *skep.VolumeMove) bool {
	for t := range s.TasksOf(svc.GetId()) {
		if wanted(t) && !model.Suits(n, afterMove(s, svc, t.GetSpec(), m)) {
			return false
		}
	}
	return svc.GetPreviousSpec() == nil || model.Suits(n, afterMove(s, svc, svc.GetPreviousSpec().GetTask(), m))
}

// against returns why a move whose claims are still on the source must be given up, or "".
func (v *survey) against(m *skep.VolumeMove) string {
	g := v.leaving(m)
	if obstacles := slices.Concat(v.atSource(g, m.From), v.atDestination(g, m)); len(obstacles) > 0 {
		return obstacles[0]
	}
	return v.changedUse(g, m)
}

// overtaken reports whether m could not go on even if its nodes were up, as after a failover.
func (v *survey) overtaken(m *skep.VolumeMove) bool {
	return !m.Moved && v.changedUse(v.leaving(m), m) != ""
}

// changedUse says how the claims and tasks of the group g no longer match m, or returns "".
func (v *survey) changedUse(g group, m *skep.VolumeMove) string {
	for _, volume := range m.Volumes {
		if !slices.Contains(g.volumes, volume.Name) {
			return fmt.Sprintf("volume %s is no longer claimed on node %s", volume.Name, m.From.Hostname)
		}
	}
	if len(tasksOn(v.s, m, m.To.NodeId)) > 0 {
		return fmt.Sprintf("a task on node %s uses its own volume of the same name", m.To.Hostname)
	}
	for _, volume := range g.volumes {
		if !slices.Contains(operation.MovedNames(m), volume) {
			return fmt.Sprintf("its services now also use volume %s", volume)
		}
	}
	if m.Phase > skep.VolumeMove_STOPPING && len(tasksOn(v.s, m, m.From.NodeId)) > 0 {
		return fmt.Sprintf("a task has started on node %s", m.From.Hostname)
	}
	return ""
}

// mustFollow reports whether a drain may leave the data of c behind only by mistake.
func mustFollow(s *store.Snapshot, c *skep.VolumeClaim) bool {
	svc, _ := s.Services.Named(c.Service)
	return state.LocalDataPolicyOf(svc.GetSpec().GetAnnotations()) != state.LocalDataMove
}
