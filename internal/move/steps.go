package move

import (
	"context"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/text/escape"
	"skep/internal/volumes/claims"
	"skep/internal/workload/pin"
	"skep/model"
	"skep/store"
)

// This file plans the drain of a node whose services keep data in bind mounts. No move writes outside a volume, so the
// user runs the steps: stop, copy, release, drain and start.

// manualMove is what the user takes from one node to another.
type manualMove struct {
	s        *store.Snapshot
	from, to *skep.MoveEndpoint
	// claims holds the claims to bind mounts, and services all that mount a folder of the node.
	claims   []*skep.VolumeClaim
	services []*api.Service
}

// folderClaims returns the claims to bind mounts that keep a node from being drained.
func (p *planner) folderClaims(nodeID string) []*skep.VolumeClaim {
	return slices.DeleteFunc(claimsOn(p.claims, nodeID), func(c *skep.VolumeClaim) bool { return !path.IsAbs(c.Volume) || !mustFollow(p.s, c) })
}

// folderUsers returns the services that mount a folder of a node, and that a drain takes away from it.
func (p *planner) folderUsers(nodeID string) (users []*api.Service) {
	claimed := claimsOn(p.claims, nodeID)
	for svc := range p.s.Services.All() {
		if model.IsGlobal(svc.Spec) || state.IsOneOff(svc.Spec) || len(foldersOf(svc)) == 0 {
			continue
		}
		hasClaim := slices.ContainsFunc(claimed, func(c *skep.VolumeClaim) bool { return c.Service == store.NameOf(svc) })
		runsThere := slices.ContainsFunc(slices.Collect(p.s.TasksOf(svc.Id)), func(t *api.Task) bool { return t.NodeId == nodeID && wanted(t) })
		if hasClaim || runsThere || movesPin(p.s, svc, nodeID) {
			users = append(users, svc)
		}
	}
	slices.SortFunc(users, func(a, b *api.Service) int { return strings.Compare(store.NameOf(a), store.NameOf(b)) })
	return users
}

func foldersOf(svc *api.Service) (folders []*api.Mount) {
	for _, m := range svc.GetSpec().GetTask().GetContainer().GetMounts() {
		if claims.KindOf(svc, m) == claims.Folder && !strings.Contains(m.Source, "{{") {
			folders = append(folders, m)
		}
	}
	return folders
}

// isStopped reports whether the user has stopped a service, so that a copy of its folders stays current.
func isStopped(svc *api.Service) bool {
	replicated := svc.Spec.GetReplicated()
	return state.StackStopped(svc.Spec) || replicated != nil && replicated.Replicas == 0
}

// planSteps gives the plan the steps for the first destination with which they would succeed, or else the obstacles that
// they would meet. The services are down during the steps, so the user must learn those beforehand.
func (p *planner) planSteps(ctx context.Context, from *skep.MoveEndpoint, destinations []*skep.MoveEndpoint) error {
	m := manualMove{s: p.s, from: from, claims: p.folderClaims(from.NodeId), services: p.folderUsers(from.NodeId)}
	var further []string
	for _, m.to = range destinations {
		final, err := p.rehearse(ctx, m)
		if err != nil {
			return err
		}
		if len(final.Obstacles) > 0 {
			further = append(further, final.Obstacles...)
			continue
		}
		copies := p.planCopies(ctx, m)
		if len(copies.obstacles) > 0 {
			further = append(further, copies.obstacles...)
			continue
		}
		stop, start, stayStopped := m.stopAndStart()
		p.plan.Steps = slices.Concat(copies.checks, stop, copies.commands, m.placements(), m.releases(), []string{m.drain()}, start)
		p.plan.Warnings = slices.Concat(copies.warnings, stayStopped, final.Warnings)
		further = nil
		break
	}
	for _, c := range m.claims {
		p.addObstacles([]string{fmt.Sprintf("%s keeps data in bind mount %s, which you have to copy yourself", claims.SlotName(c), c.Volume)})
	}
	p.addObstacles(further)
	return nil
}

// rehearse returns the plan of the drain that follows the other steps.
func (p *planner) rehearse(ctx context.Context, m manualMove) (*skep.PlanVolumeMovesResponse, error) {
	fork := store.NewFork(p.s, store.Config{})
	var writes []func(*store.Tx) error
	for _, c := range m.claims {
		writes = append(writes, func(tx *store.Tx) error {
			return claims.NewIndex(tx.Snapshot).Released(tx.Snapshot, []*skep.VolumeClaim{c}).Apply(tx)
		})
	}
	for _, svc := range m.services {
		stopped := proto.CloneOf(svc)
		stopped.Spec = state.WithStackStopped(stopped.Spec, true)
		if placement := stopped.Spec.Task.GetPlacement(); placement != nil {
			placement.Constraints = slices.DeleteFunc(placement.Constraints, func(c string) bool { return c == exclusionOf(m.to.NodeId) })
		}
		writes = append(writes, func(tx *store.Tx) error { return tx.Update(stopped) })
	}
	for _, write := range writes {
		if _, err := fork.Propose(write); err != nil {
			return nil, err
		}
	}
	final := &planner{survey: newSurvey(fork.Read()), nodes: p.nodes, plan: &skep.PlanVolumeMovesResponse{}, copied: m.paths()}
	final.planMoves(ctx, &skep.PlanVolumeMovesRequest{}, m.from, []*skep.MoveEndpoint{m.to})
	for _, svc := range m.services { // a plan checks only the services that have a volume or a pin
		stopped, _ := final.s.Services.Get(svc.Id)
		if !movesPin(p.s, svc, m.from.NodeId) {
			final.addObstacles(final.atDestination(group{services: []string{store.NameOf(stopped)}}, &skep.VolumeMove{From: m.from, To: m.to}))
		}
	}
	return final.plan, nil
}

// paths returns the sorted sources of the bind mounts.
func (m manualMove) paths() (paths []string) {
	for _, c := range m.claims {
		paths = append(paths, path.Clean(c.Volume))
	}
	for _, svc := range m.services {
		for _, folder := range foldersOf(svc) {
			paths = append(paths, path.Clean(folder.Source))
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// stopAndStart returns the commands for the services that run, and a warning for each that does not.
func (m manualMove) stopAndStart() (stop, start, warnings []string) {
	for _, svc := range m.services {
		name, stack := store.NameOf(svc), claims.StackOf(svc)
		replicas := svc.Spec.GetReplicated().GetReplicas()
		switch {
		case state.StackStopped(svc.Spec):
			warnings = append(warnings, fmt.Sprintf("stack %s is stopped already; to start it after these steps, run 'swarmctl stack start %s'",
				stack, escape.Argument(stack)))
		case stack != "":
			stop = append(stop, "swarmctl stack stop "+escape.Argument(stack))
			start = append(start, "swarmctl stack start "+escape.Argument(stack))
		case replicas > 0:
			stop = append(stop, fmt.Sprintf("swarmctl service scale %s=0", name))
			start = append(start, fmt.Sprintf("swarmctl service scale %s=%d", name, replicas))
		}
	}
	return sortedSet(stop), sortedSet(start), sortedSet(warnings)
}

func sortedSet(texts []string) []string { return slices.Compact(slices.Sorted(slices.Values(texts))) }

// exclusionOf returns the constraint with which a deploy keeps a service off a node until that has its folders.
func exclusionOf(nodeID string) string { return "node.id!=" + nodeID }

// placements returns the commands that admit each service to the destination. They also keep it off the other nodes,
// which lack its folders, unless a pin or a volume does that.
func (m manualMove) placements() (commands []string) {
	for _, svc := range m.services {
		task, flags := svc.Spec.Task, ""
		if slices.Contains(task.GetPlacement().GetConstraints(), exclusionOf(m.to.NodeId)) {
			flags += " --constraint-rm " + escape.Argument(exclusionOf(m.to.NodeId))
		}
		followsMove := pin.Node(task) != "" || slices.ContainsFunc(task.GetContainer().GetMounts(), claims.IsLocalVolume)
		if !followsMove && !m.runsElsewhere(svc) {
			for _, id := range m.otherNodes(task) {
				flags += " --constraint-add " + escape.Argument(exclusionOf(id))
			}
		}
		if flags != "" {
			commands = append(commands, "swarmctl service update "+escape.Argument(store.NameOf(svc))+" --detach"+flags)
		}
	}
	return commands
}

// runsElsewhere reports whether a service has a replica with its own folder on another node than the source.
func (m manualMove) runsElsewhere(svc *api.Service) bool {
	for t := range m.s.TasksOf(svc.Id) {
		if wanted(t) && t.NodeId != "" && t.NodeId != m.from.NodeId {
			return true
		}
	}
	return slices.ContainsFunc(claims.List(m.s), func(c *skep.VolumeClaim) bool {
		return c.Service == store.NameOf(svc) && c.NodeId != m.from.NodeId && claims.StateOf(c).Places()
	})
}

// otherNodes returns the sorted IDs of the engines besides the two of the move on which a task could start.
func (m manualMove) otherNodes(task *api.TaskSpec) (ids []string) {
	for machine := range pair.Machines(m.s.Nodes.Get, m.s.Nodes.All()) {
		n := machine.Engine
		hasEngine := machine.Paired() || !model.RunsSwarmd(n)
		isOther := n.GetId() != m.from.NodeId && n.GetId() != m.to.NodeId
		if hasEngine && isOther && model.MeetsConstraints(n, task.GetPlacement()) {
			ids = append(ids, n.GetId())
		}
	}
	return sortedSet(ids)
}

func (m manualMove) releases() (commands []string) {
	for _, c := range m.claims {
		commands = append(commands, claims.ReleaseCommand(m.s, c))
	}
	return sortedSet(commands)
}

func (m manualMove) drain() string {
	return fmt.Sprintf("swarmctl node drain %s --move-data --to %s --yes --wait", m.ref(m.from), m.ref(m.to))
}

func (m manualMove) ref(at *skep.MoveEndpoint) string {
	n, _ := m.s.Nodes.Get(at.NodeId)
	return pair.Ref(m.s.Nodes.All(), n)
}

// ssh returns the command that runs its argument as root on a node.
func (m manualMove) ssh(at *skep.MoveEndpoint) string {
	n, _ := m.s.Nodes.Get(at.NodeId)
	host := escape.Argument(at.Hostname)
	if address, err := netip.ParseAddr(n.GetStatus().GetAddr()); err == nil && address.IsGlobalUnicast() {
		host = address.String()
	}
	return "ssh root@" + host
}
