package move

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/imagevolume"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// means is what a plan has besides the state of the swarm.
type means struct {
	nodes Nodes
	// carries is set if the moves copy folders, and take services without data along. makePlan sets it.
	carries bool
	// takenPorts is that of a [Server], and may be nil.
	takenPorts func(context.Context, *store.Snapshot, []*api.Service, *api.Node) []string
}

// planner makes one plan.
type planner struct {
	*survey
	means
	plan *skep.PlanVolumeMovesResponse
	// stack is set while it plans the move of one.
	stack string
	// copied holds the bind mounts that the user will have copied before the planned moves begin.
	copied []string
	// needsSteps is set if a drain has met a claim to a folder that only the user can copy.
	needsSteps   bool
	plannedBytes map[fileSystem]uint64
}

func newPlanner(s *store.Snapshot, m means) *planner {
	return &planner{survey: newSurvey(s), means: m, plan: &skep.PlanVolumeMovesResponse{}, plannedBytes: map[fileSystem]uint64{}}
}

// makePlan asks the nodes about a request, given a snapshot with their current reports.
func makePlan(ctx context.Context, s *store.Snapshot, m means, r *skep.PlanVolumeMovesRequest) (*skep.PlanVolumeMovesResponse, error) {
	m.carries = r.GetVolume() == "" // the owner may want a database on its own machine
	p := newPlanner(s, m)
	if r.GetStack() != "" {
		if err := p.planStack(ctx, r); err != nil {
			return p.plan, err
		}
		return p.plan, ctx.Err()
	}
	from, err := p.source(r)
	if err != nil {
		return nil, err
	}
	destinations, err := p.destinations(r, from)
	if err != nil {
		return nil, err
	}
	if r.GetVolume() != "" {
		p.planVolume(ctx, r.Volume, from, destinations)
		return p.plan, ctx.Err()
	}
	if p.planDrain(ctx, from, destinations); p.needsSteps {
		p = newPlanner(s, m)
		err = p.planDrainSteps(ctx, from, destinations)
	}
	if err != nil {
		return p.plan, err
	}
	return p.plan, ctx.Err()
}

func (p *planner) planVolume(ctx context.Context, volume string, from *skep.MoveEndpoint, destinations []*skep.MoveEndpoint) {
	g := p.groupOf(from.NodeId, volume)
	if split := p.splitNetworks(ctx, g, volume, from); len(split) > 0 {
		p.addObstacles(split)
		return
	}
	p.addObstacles(p.place(ctx, g, from, destinations).obstacles)
	p.checkSideEffects(ctx)
}

func (p *planner) planDrain(ctx context.Context, from *skep.MoveEndpoint, destinations []*skep.MoveEndpoint) {
	hostUsers := p.hostUsers(from.NodeId, destinations)
	for _, g := range p.groups(from) {
		dispensable := len(g.localNetworks(p.s)) == 0 && !slices.ContainsFunc(g.claims, func(c *skep.VolumeClaim) bool { return mustFollow(p.s, c) })
		if !dispensable {
			g = p.withHostUsers(g, hostUsers)
		}
		refusal := p.place(ctx, g, from, destinations)
		if dispensable && len(refusal.obstacles) > 0 {
			p.warn("%s stays, as the label %s allows: %s", claims.Summary(g.claims), state.LeaveBehindLabel, refusal.obstacles[0])
			continue
		}
		p.addObstacles(refusal.obstacles)
		p.needsSteps = p.needsSteps || refusal.leavesClaim && len(p.folderClaims(from.NodeId)) > 0
	}
	p.takePinnedAlong(ctx, from, destinations)
	p.takeHostUsersAlong(ctx, hostUsers, from, destinations)
	p.takeFileOwnersAlong(ctx, from, destinations)
	p.warnOfUnclaimed(from)
	p.checkAnonymousData(slices.SortedFunc(p.s.TasksOn(from.NodeId), model.ByCreation)) // the drain also stops those that no move takes
	p.checkSideEffects(ctx)
}

// checkSideEffects says what the planned moves change besides the node, and refuses a loss of data.
func (p *planner) checkSideEffects(ctx context.Context) {
	for _, m := range p.plan.Moves {
		p.warnOfContainersLeft(ctx, m)
		for _, warning := range portWarnings(p.s, m) {
			p.warn("%s", warning)
		}
		p.warnOfHostUse(m)
		p.warnOfCheckout(m)
		p.checkAnonymousData(tasksToStop(p.s, m))
		p.planFiles(ctx, m)
	}
}

func (p *planner) isPlanned(service string) bool {
	return slices.ContainsFunc(p.plan.Moves, func(m *skep.VolumeMove) bool { return slices.Contains(m.Services, service) })
}

func (p *planner) willBeCopied(source string) bool {
	return slices.Contains(p.copied, path.Clean(source))
}

func (p *planner) addObstacles(obstacles []string) {
	for _, obstacle := range obstacles {
		if !slices.Contains(p.plan.Obstacles, obstacle) {
			p.plan.Obstacles = append(p.plan.Obstacles, obstacle)
		}
	}
}

func (p *planner) warn(format string, args ...any) {
	if warning := fmt.Sprintf(format, args...); !slices.Contains(p.plan.Warnings, warning) {
		p.plan.Warnings = append(p.plan.Warnings, warning)
	}
}

func endpointOf(s *store.Snapshot, nodeID string) (*skep.MoveEndpoint, error) {
	n, exists := s.Nodes.Get(nodeID)
	if !exists {
		return nil, model.Errorf(model.NotFound, "node %.80q not found", nodeID)
	}
	n = pair.MachineOf(s.Nodes.Get, n).Engine
	return &skep.MoveEndpoint{NodeId: n.GetId(), Hostname: state.NodeName(n)}, nil
}

// nodeRef returns how a command names a node.
func nodeRef(s *store.Snapshot, at *skep.MoveEndpoint) string {
	if n, exists := s.Nodes.Get(at.NodeId); exists {
		return pair.Ref(s.Nodes.All(), n)
	}
	return at.NodeId
}

// source returns the node from which the data leaves.
func (p *planner) source(r *skep.PlanVolumeMovesRequest) (from *skep.MoveEndpoint, err error) {
	if r.GetFrom() != "" || r.GetVolume() == "" {
		if from, err = endpointOf(p.s, r.GetFrom()); err != nil || r.GetVolume() == "" {
			return from, err
		}
	}
	var found *skep.MoveEndpoint
	for _, c := range p.claims {
		switch {
		case c.Volume != r.Volume || !claims.StateOf(c).Places():
		case from != nil && c.NodeId != from.NodeId:
		case found != nil && found.NodeId != c.NodeId:
			return nil, model.Errorf(model.Invalid, "nodes %s and %s each have their own volume %s: choose one with --from",
				found.Hostname, c.Hostname, c.Volume)
		default:
			found = &skep.MoveEndpoint{NodeId: c.NodeId, Hostname: c.Hostname}
		}
	}
	if found == nil {
		return nil, model.Errorf(model.NotFound, "no service has its data in volume %.200q on %s; "+
			"'swarmctl volume claims' lists the volumes that can move", r.Volume, cmp.Or(from.GetHostname(), "any node"))
	}
	return found, nil
}

// destinations returns the requested node, or else the other paired ones, those with the fewest claims first.
func (p *planner) destinations(r *skep.PlanVolumeMovesRequest, from *skep.MoveEndpoint) ([]*skep.MoveEndpoint, error) {
	if r.GetTo() != "" || r.GetVolume() != "" {
		to, err := endpointOf(p.s, r.GetTo())
		if err == nil && to.NodeId == from.NodeId {
			err = model.Errorf(model.Invalid, "the data is on node %s already: choose another node", to.Hostname)
		}
		return []*skep.MoveEndpoint{to}, err
	}
	var all []*skep.MoveEndpoint
	for _, m := range claims.Paired(p.s) {
		if m.Engine.GetId() != from.NodeId {
			all = append(all, &skep.MoveEndpoint{NodeId: m.Engine.GetId(), Hostname: state.NodeName(m.Engine)})
		}
	}
	slices.SortFunc(all, func(a, b *skep.MoveEndpoint) int {
		return cmp.Or(len(claimsOn(p.claims, a.NodeId))-len(claimsOn(p.claims, b.NodeId)),
			strings.Compare(a.Hostname, b.Hostname), strings.Compare(a.NodeId, b.NodeId))
	})
	return all, nil
}

func (p *planner) groups(from *skep.MoveEndpoint) []group {
	var groups []group
	for _, c := range claimsOn(p.claims, from.NodeId) {
		if !slices.ContainsFunc(groups, func(g group) bool { return slices.Contains(g.volumes, c.Volume) }) {
			groups = append(groups, p.groupOf(from.NodeId, c.Volume))
		}
	}
	return groups
}

// warnOfUnclaimed names the data that a drain does not move, because no claim covers it.
func (p *planner) warnOfUnclaimed(from *skep.MoveEndpoint) {
	for _, v := range p.index.Inventory(from.NodeId).GetReport().GetVolumes() {
		if imagevolume.IsProvisional(v.Name) && !p.index.IsWritten(from.NodeId, v.Name) {
			continue
		}
		if !slices.ContainsFunc(p.claims, func(c *skep.VolumeClaim) bool {
			return c.NodeId == from.NodeId && c.Volume == v.Name && (claims.StateOf(c) == claims.SupersededByMove || !claims.StateOf(c).Left())
		}) {
			p.warn("volume %s stays on node %s, because no replica or job has its data there: copy it by hand if you need it",
				v.Name, from.Hostname)
		}
	}
	var running group
	for t := range p.s.TasksOn(from.NodeId) {
		svc, _ := p.s.Services.Get(t.GetServiceId())
		if holdsRoom(t) && !model.IsGlobal(svc.GetSpec()) && len(claims.Mounts(svc, t)) == 0 && !p.isPlanned(store.NameOf(svc)) {
			running.services = append(running.services, store.NameOf(svc))
			n, _ := p.s.Nodes.Get(from.NodeId)
			if len(p.plan.Moves) > 0 { // otherwise the client goes on to an ordinary drain, which warns
				p.plan.Warnings = append(p.plan.Warnings, site.DrainWarnings(p.s, svc, n)...)
			}
		}
	}
	slices.Sort(running.services)
	for _, b := range p.bindMounts(running) {
		if claims.WritesData(nil, b) && !p.willBeCopied(b.Source) {
			p.warn("bind mount %s stays on node %s: copy it by hand if its service needs it", b.Source, from.Hostname)
		}
	}
}
