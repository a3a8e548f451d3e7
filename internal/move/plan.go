package move

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/docker/go-units"

	"skep/api"
	"skep/api/skep"
	"skep/control/scheduler"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/volumes/claims"
	"skep/internal/volumes/mounts"
	"skep/internal/volumes/operation"
	"skep/model"
	"skep/store"
)

// spareBytes stays free on the destination, besides a twentieth of the data for what is written meanwhile.
const spareBytes = 64 << 20

// planner makes one plan.
type planner struct {
	*survey
	nodes Nodes
	plan  *skep.PlanVolumeMovesResponse
	// copied holds the bind mounts that the user will have copied before the planned moves begin.
	copied []string
}

// makePlan asks the nodes about a request, given a snapshot with their current reports.
func makePlan(
	ctx context.Context, s *store.Snapshot, nodes Nodes, r *skep.PlanVolumeMovesRequest,
) (*skep.PlanVolumeMovesResponse, error) {
	p := &planner{survey: newSurvey(s), nodes: nodes, plan: &skep.PlanVolumeMovesResponse{}}
	from, err := p.source(r)
	if err != nil {
		return nil, err
	}
	destinations, err := p.destinations(r, from)
	if err != nil {
		return nil, err
	}
	if isDrain := r.GetVolume() == ""; isDrain && len(destinations) > 0 && len(p.folderClaims(from.NodeId)) > 0 {
		return p.plan, cmp.Or(p.planSteps(ctx, from, destinations), ctx.Err())
	}
	p.planMoves(ctx, r, from, destinations)
	return p.plan, ctx.Err()
}

func (p *planner) planMoves(ctx context.Context, r *skep.PlanVolumeMovesRequest, from *skep.MoveEndpoint, destinations []*skep.MoveEndpoint) {
	s := p.s
	for _, g := range p.groups(r, from) {
		if r.GetVolume() != "" {
			if split := p.splitNetworks(ctx, g, r.Volume, from); len(split) > 0 {
				p.addObstacles(split)
				continue
			}
		}
		obstacles := p.place(ctx, g, from, destinations)
		dispensable := len(g.localNetworks(s)) == 0 && !slices.ContainsFunc(g.claims, func(c *skep.VolumeClaim) bool { return mustFollow(s, c) })
		if r.GetVolume() == "" && dispensable && len(obstacles) > 0 {
			p.warn("%s stays, as the label %s=move allows: %s", claims.Summary(g.claims), state.LocalDataLabel, obstacles[0])
			continue
		}
		p.addObstacles(obstacles)
	}
	if r.GetVolume() == "" {
		p.takePinnedAlong(ctx, from, destinations)
		p.warnOfUnclaimed(from)
	}
	for _, m := range p.plan.Moves {
		p.warnOfContainersLeft(ctx, m)
		for _, warning := range portWarnings(s, m) {
			p.warn("%s", warning)
		}
	}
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

func (p *planner) groups(r *skep.PlanVolumeMovesRequest, from *skep.MoveEndpoint) []group {
	var groups []group
	for _, c := range claimsOn(p.claims, from.NodeId) {
		grouped := slices.ContainsFunc(groups, func(g group) bool { return slices.Contains(g.volumes, c.Volume) })
		if !grouped && (r.GetVolume() == "" || r.Volume == c.Volume) {
			groups = append(groups, p.groupOf(from.NodeId, c.Volume))
		}
	}
	return groups
}

// place adds the move of g to the first destination that can take it, or returns the obstacles.
func (p *planner) place(ctx context.Context, g group, from *skep.MoveEndpoint, destinations []*skep.MoveEndpoint) []string {
	obstacles := p.atSource(g, from)
	if busy := operation.Busy(p.s, g.volumes...); busy != nil {
		obstacles = append(obstacles, busy.Error())
	}
	if len(destinations) == 0 {
		obstacles = append(obstacles, "no other node is a Docker Engine with swarmd: join one first")
	}
	if len(obstacles) > 0 {
		return obstacles
	}
	source, obstacles := p.measure(ctx, g, from)
	if len(obstacles) > 0 {
		return obstacles
	}
	for _, to := range destinations {
		m := &skep.VolumeMove{From: from, To: to, Services: g.services}
		for _, v := range source.Volumes {
			m.Volumes = append(m.Volumes, &skep.MovedVolume{
				Name: v.Volume.Name, Id: v.Volume.Id, SizeBytes: v.Volume.SizeBytes, Files: v.Volume.Files, Labels: v.Volume.Labels,
				ReplacesId: p.replaceable(v.Volume.Name, to),
			})
		}
		against := p.atDestination(g, m)
		if len(against) == 0 {
			against = append(p.unschedulable(g, m), p.inspectDestination(ctx, g, m, source)...)
		}
		if len(against) == 0 {
			p.plan.Moves, p.moves = append(p.plan.Moves, m), append(p.moves, m)
			for _, b := range p.bindMounts(g) {
				if claims.KindOf(nil, b).IsData() && !p.willBeCopied(b.Source) {
					p.warn("bind mount %s is not copied: the tasks will use what node %s has there", b.Source, to.Hostname)
				}
			}
			return nil
		}
		obstacles = append(obstacles, against...)
	}
	return obstacles
}

// replaceable returns the ID of the outdated copy that a move may replace on a node, or "".
func (p *planner) replaceable(volume string, to *skep.MoveEndpoint) string {
	x := claims.NewIndex(p.s)
	if c := claims.OutdatedCopy(p.claims, volume, to.NodeId); c != nil && x.SafeToDelete(p.s, x.CopyOf(p.s, c)) {
		return c.VolumeId
	}
	return ""
}

// measure returns the volumes of g, in its order, as the source describes them, and its empty project folders.
func (p *planner) measure(ctx context.Context, g group, from *skep.MoveEndpoint) (*skep.NodeMoveReply, []string) {
	request := &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_MEASURE, Paths: p.folderContents(g)}
	for _, name := range g.volumes {
		request.Volumes = append(request.Volumes, &skep.MovedVolume{Name: name})
	}
	reply, err := ask(ctx, p.s, p.nodes, from, request)
	if err != nil {
		return nil, []string{err.Error()}
	}
	var obstacles []string
	source := &skep.NodeMoveReply{Remapping: reply.GetRemapping(), MissingPaths: reply.GetMissingPaths()}
	for _, name := range g.volumes {
		v := inspected(reply, name)
		source.Volumes = append(source.Volumes, v)
		for _, c := range g.claims {
			switch {
			case c.Volume != name:
			case v == nil:
				obstacles = append(obstacles, fmt.Sprintf("node %s has no volume %s: run '%s'",
					from.Hostname, name, claims.ReleaseCommand(p.s, c)))
			case v.Defined:
				obstacles = append(obstacles, fmt.Sprintf("volume %s has driver options, so its data is elsewhere: "+
					"provide that data on the other node by hand", name))
			case claims.StateOf(c) == claims.Unconfirmed:
				obstacles = append(obstacles, fmt.Sprintf("volume %s on node %s may not be the current copy: if it is, run '%s'",
					name, from.Hostname, claims.ConfirmCommand(p.s, c)))
			case c.VolumeId == "" || c.VolumeId != v.Volume.Id:
				obstacles = append(obstacles, fmt.Sprintf("node %s has not confirmed volume %s yet: "+
					"try again, or see 'swarmctl volume ls'", from.Hostname, name))
			}
		}
		obstacles = append(obstacles, usedOutside(v, from)...)
	}
	return source, obstacles
}

func inspected(reply *skep.NodeMoveReply, name string) *skep.InspectedVolume {
	for _, v := range reply.GetVolumes() {
		if v.GetVolume().GetName() == name {
			return v
		}
	}
	return nil
}

func usedOutside(v *skep.InspectedVolume, at *skep.MoveEndpoint) []string {
	var obstacles []string
	for _, name := range v.GetOutsiders() {
		obstacles = append(obstacles, fmt.Sprintf("container %s uses volume %s on node %s: run 'docker stop %[1]s' there",
			name, v.Volume.Name, at.Hostname))
	}
	return obstacles
}

// unschedulable adds the scheduler's other checks, such as that for plugins, which are too expensive for each step.
func (p *planner) unschedulable(g group, m *skep.VolumeMove) []string {
	var obstacles []string
	reporter := scheduler.NewReporter(p.s)
	for _, t := range g.replicas(p.s, m) {
		svc, _ := p.s.Services.Get(t.ServiceId)
		t.NodeId, t.Spec = m.To.NodeId, afterMove(p.s, svc, t.Spec, m)
		for _, miss := range reporter.On(t).Misses {
			obstacles = append(obstacles, fmt.Sprintf("service %s cannot run on node %s, which %s",
				store.NameOf(svc), m.To.Hostname, strings.Join(miss.Lacks, " and ")))
		}
	}
	return obstacles
}

// bindMounts returns the bind mounts of the services of g, except for sockets and devices, and templates.
func (p *planner) bindMounts(g group) []*api.Mount {
	var binds []*api.Mount
	for _, svc := range g.existing(p.s) {
		for _, m := range svc.GetSpec().GetTask().GetContainer().GetMounts() {
			if claims.KindOf(svc, m).IsHostPath() && !strings.Contains(m.Source, "{{") {
				binds = append(binds, m)
			}
		}
	}
	return binds
}

// folderContents returns the project folders of g, and the folders to which its stopped services write, which the user
// must have copied. They have a final slash, for which a node reports an empty one as missing.
func (p *planner) folderContents(g group) (paths []string) {
	for _, svc := range g.existing(p.s) {
		for _, folder := range mounts.ProjectFolders(p.s, svc) {
			paths = append(paths, path.Clean(folder)+"/")
		}
		for _, folder := range foldersOf(svc) {
			if isStopped(svc) && !folder.Readonly {
				paths = append(paths, path.Clean(folder.Source)+"/")
			}
		}
	}
	return paths
}

// inspectDestination returns what the destination itself has against m.
func (p *planner) inspectDestination(ctx context.Context, g group, m *skep.VolumeMove, source *skep.NodeMoveReply) []string {
	request, host := &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_INSPECT, Volumes: m.Volumes}, m.To.Hostname
	request.Paths = slices.DeleteFunc(p.folderContents(g), func(folder string) bool { return slices.Contains(source.MissingPaths, folder) })
	for _, b := range p.bindMounts(g) {
		if !b.GetBindOptions().GetCreatemountpoint() {
			request.Paths = append(request.Paths, path.Clean(b.Source))
		}
	}
	request.Paths = slices.DeleteFunc(request.Paths, p.willBeCopied)
	reply, err := ask(ctx, p.s, p.nodes, m.To, request)
	if err != nil {
		return []string{err.Error()}
	}
	var obstacles []string
	for _, volume := range m.Volumes {
		v := inspected(reply, volume.Name)
		if v.GetVolume().GetId() != volume.ReplacesId {
			volume.ReplacesId = ""
		}
		if v != nil && (v.Defined || !v.Empty && volume.ReplacesId == "") {
			obstacles = append(obstacles, fmt.Sprintf("node %s has other data in a volume %s: copy what you need, then %s",
				host, volume.Name, p.howToRemove(volume.Name, m.To)))
		}
		obstacles = append(obstacles, usedOutside(v, m.To)...)
	}
	for _, missing := range reply.GetMissingPaths() {
		obstacles = append(obstacles, fmt.Sprintf("bind mount %s is not copied, and node %s lacks it or its files: copy it there first",
			path.Clean(missing), host))
	}
	if reply.GetRemapping() != source.Remapping {
		obstacles = append(obstacles, fmt.Sprintf("the engines on %s and %s map users differently, so the files would "+
			"change owners: give both the same userns-remap", m.From.Hostname, host))
	}
	needed := Size(m)
	for _, other := range p.moves {
		if other.To.NodeId == m.To.NodeId && !other.Moved {
			needed += Size(other)
		}
	}
	if needed += needed/20 + spareBytes; needed > reply.GetAvailableBytes() {
		obstacles = append(obstacles, fmt.Sprintf("node %s has %s free, and needs %s: free some space there",
			host, units.BytesSize(float64(reply.GetAvailableBytes())), units.BytesSize(float64(needed))))
	}
	return obstacles
}

// howToRemove says how to delete a volume that is in the way.
func (p *planner) howToRemove(volume string, at *skep.MoveEndpoint) string {
	n, _ := p.s.Nodes.Get(at.NodeId)
	if leftover, err := claims.NewIndex(p.s).Leftover(p.s, n, volume); err == nil {
		return claims.HowToRemove(p.s, leftover)
	}
	return fmt.Sprintf("run 'docker volume rm %s' there", volume)
}

// Size returns the bytes that the volumes of m had when it was planned.
func Size(m *skep.VolumeMove) (bytes uint64) {
	for _, v := range m.GetVolumes() {
		bytes += v.SizeBytes
	}
	return bytes
}

// warnOfUnclaimed names the data that a drain does not move, because no claim covers it.
func (p *planner) warnOfUnclaimed(from *skep.MoveEndpoint) {
	for _, v := range claims.NewIndex(p.s).Inventory(from.NodeId).GetReport().GetVolumes() {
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
		if holdsRoom(t) && !model.IsGlobal(svc.GetSpec()) && len(claims.Mounts(svc, t)) == 0 {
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
