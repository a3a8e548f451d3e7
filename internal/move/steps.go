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
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// This file plans a drain or the move of a stack with bind mounts that Skep does not copy. The user runs the steps: stop,
// copy, release, move and start.

// manualMove is what the user takes from one node to another.
type manualMove struct {
	s        *store.Snapshot
	from, to *skep.MoveEndpoint
	// claims holds the claims to bind mounts, and services all that mount a folder of the node.
	claims   []*skep.VolumeClaim
	services []*api.Service
	// stack is set for the move of one. Only the paths in only are then copied by hand, with their claims and services.
	stack string
	only  []string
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
	slices.SortFunc(users, byName)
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

// planDrainSteps gives the plan the steps for the first destination with which they would succeed, or else the obstacles
// that they would meet.
func (p *planner) planDrainSteps(ctx context.Context, from *skep.MoveEndpoint, destinations []*skep.MoveEndpoint) error {
	m := manualMove{s: p.s, from: from, claims: p.folderClaims(from.NodeId), services: p.folderUsers(from.NodeId)}
	var further []string
	for _, m.to = range destinations {
		obstacles, err := p.planSteps(ctx, m)
		if err != nil {
			return err
		}
		if further = append(further, obstacles...); len(obstacles) == 0 {
			further = nil
			break
		}
	}
	for _, c := range m.claims {
		p.addObstacles([]string{fmt.Sprintf("%s keeps data in bind mount %s, which you have to copy yourself", claims.SlotName(c), c.Volume)})
	}
	p.addObstacles(further)
	return nil
}

// planStackSteps is like [planner.planDrainSteps] for the group g of a stack, of whose paths Skep does not copy some.
func (p *planner) planStackSteps(ctx context.Context, g group, from, to *skep.MoveEndpoint, byHand []pathFacts) error {
	m := manualMove{s: p.s, from: from, to: to, stack: p.stack}
	for _, f := range byHand {
		m.only = append(m.only, f.name)
		p.addObstacles([]string{fmt.Sprintf("Skep does not copy %s, because it %s", f.name, f.reasonForHand())})
	}
	m.claims = slices.DeleteFunc(slices.Clone(g.claims), func(c *skep.VolumeClaim) bool { return !m.copies(c.Volume) })
	m.services = slices.DeleteFunc(g.existing(p.s), func(svc *api.Service) bool {
		return !slices.ContainsFunc(foldersOf(svc), func(b *api.Mount) bool { return m.copies(b.Source) })
	})
	obstacles, err := p.planSteps(ctx, m)
	p.addObstacles(obstacles)
	return err
}

// copies reports whether the user copies a path.
func (m manualMove) copies(name string) bool {
	return m.stack == "" || slices.ContainsFunc(m.only, func(above string) bool { return claims.Within(name, above) })
}

// needsStop reports whether the services must be stopped during the copy. Those of a stack that only read need not.
func (m manualMove) needsStop() bool {
	writes := func(b *api.Mount) bool { return !b.Readonly && m.copies(b.Source) }
	return m.stack == "" || len(m.claims) > 0 ||
		slices.ContainsFunc(m.services, func(svc *api.Service) bool { return slices.ContainsFunc(foldersOf(svc), writes) })
}

// planSteps gives the plan the steps of m, or else returns the obstacles that they would meet. The services are down
// during the steps, so the user must learn those beforehand.
func (p *planner) planSteps(ctx context.Context, m manualMove) (obstacles []string, _ error) {
	final, err := p.rehearse(ctx, m)
	if err != nil || len(final.Obstacles) > 0 {
		return final.GetObstacles(), err
	}
	copies := p.planCopies(ctx, m)
	if len(copies.obstacles) > 0 {
		return copies.obstacles, nil
	}
	var stop, start, stayStopped []string
	if m.needsStop() {
		stop, start, stayStopped = m.stopAndStart()
	}
	p.plan.Steps = slices.Concat(copies.checks, stop, copies.commands, m.placements(), m.releases(), []string{m.finalCommand()}, start)
	p.plan.Warnings = slices.Concat(copies.warnings, stayStopped, final.Warnings)
	return nil, nil
}

// rehearse returns the plan of the drain or the move that follows the other steps.
func (p *planner) rehearse(ctx context.Context, m manualMove) (*skep.PlanVolumeMovesResponse, error) {
	fork := store.NewFork(p.s, store.Config{})
	var writes []func(*store.Tx) error
	for _, c := range m.claims {
		writes = append(writes, func(tx *store.Tx) error {
			return placement.Release(tx, []*skep.VolumeClaim{c})
		})
	}
	for _, svc := range m.services {
		stopped := proto.CloneOf(svc)
		if m.needsStop() {
			stopped.Spec = state.WithStackStopped(stopped.Spec, true)
		}
		if rules := stopped.Spec.Task.GetPlacement(); rules != nil {
			rules.Constraints = slices.DeleteFunc(rules.Constraints, func(c string) bool { return c == exclusionOf(m.to.NodeId) })
		}
		writes = append(writes, func(tx *store.Tx) error { return tx.Update(stopped) })
	}
	for _, write := range writes {
		if _, err := fork.Propose(write); err != nil {
			return nil, err
		}
	}
	final := newPlanner(fork.Read(), p.means)
	final.copied, final.stack = m.paths(), m.stack
	if m.stack == "" {
		final.planDrain(ctx, m.from, []*skep.MoveEndpoint{m.to})
	} else {
		g := final.stackGroup(m.stack, m.from.NodeId, m.to.NodeId)
		final.addObstacles(final.place(ctx, g, m.from, []*skep.MoveEndpoint{m.to}).obstacles)
		final.checkSideEffects(ctx)
		final.warnOfStack(m.to)
	}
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
	if m.stack != "" {
		return m.only
	}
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
		if m.stack != "" && placement.IsSingle(svc.Spec) {
			followsMove = true
		}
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
// The source of a stack's move is among them, because no drain closes it.
func (m manualMove) otherNodes(task *api.TaskSpec) (ids []string) {
	for machine := range pair.Machines(m.s.Nodes.Get, m.s.Nodes.All()) {
		n := machine.Engine
		hasEngine := machine.Paired() || !model.RunsSwarmd(n)
		isOther := (n.GetId() != m.from.NodeId || m.stack != "") && n.GetId() != m.to.NodeId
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

func (m manualMove) finalCommand() string {
	if m.stack != "" {
		return fmt.Sprintf("swarmctl stack move %s --to %s --yes", escape.Argument(m.stack), nodeRef(m.s, m.to))
	}
	return fmt.Sprintf("swarmctl node drain %s --move-data --to %s --yes --wait", nodeRef(m.s, m.from), nodeRef(m.s, m.to))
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
