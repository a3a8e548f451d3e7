package move

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/mounts"
	"skep/internal/data/transfer"
	"skep/internal/network/loopback"
	"skep/internal/project/placement"
	"skep/internal/service/pin"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// A move changes the pins that Skep has added, and none that the user wrote.

// movesPin reports whether Skep has pinned svc to a node.
func movesPin(s *store.Snapshot, svc *api.Service, nodeID string) bool {
	p := mounts.PinOf(s, svc)
	return p.GetNodeId() == nodeID && p.GetReason() != skep.NodePin_USER && !state.IsOneOff(svc.Spec)
}

func pinnedOn(s *store.Snapshot, nodeID string) []*api.Service {
	return slices.DeleteFunc(slices.Collect(s.Services.All()), func(svc *api.Service) bool { return !movesPin(s, svc, nodeID) })
}

// afterMove returns a task spec of svc as m leaves it.
func afterMove(s *store.Snapshot, svc *api.Service, task *api.TaskSpec, m *skep.VolumeMove) *api.TaskSpec {
	if !movesPin(s, svc, m.From.NodeId) {
		return task
	}
	return pin.Moved(mounts.WithNetworksOf(s, m.From.NodeId, task), m.From.NodeId, m.To.NodeId)
}

// tieOf names what keeps the replicas of a pinned service together. No volume has a space in its name.
func tieOf(service string) string { return "pin " + service }

// addTies adds what the pinned services on a node share besides volumes: the folders of a project, the loopback ports
// that one of its services reaches through the host's network, the network of another service, and local networks.
func addTies(s *store.Snapshot, users map[user][]string, nodeID string) {
	pinned := pinnedOn(s, nodeID)
	for _, svc := range pinned {
		whole, stack := user{service: store.NameOf(svc)}, claims.StackOf(svc)
		ties := append(users[whole], tieOf(state.NetworkGroup(svc.Spec)))
		ties = append(ties, mounts.LocalNetworkTies(svc)...)
		for _, folder := range mounts.ProjectFolders(s, svc) {
			ties = append(ties, stack+" "+outermostFolder(s, pinned, stack, folder))
		}
		for _, other := range pinned {
			if claims.StackOf(other) == stack && mounts.OnHostNetwork(s, svc) && len(mounts.LoopbackPorts(other)) > 0 {
				ties = append(ties, tieOf(store.NameOf(other)))
			}
		}
		users[whole] = ties
		for u := range users {
			if u.service == whole.service {
				users[u] = append(users[u], tieOf(u.service))
			}
		}
	}
}

// outermostFolder returns the folder of a stack's services that is or contains another, and lies in no further one.
func outermostFolder(s *store.Snapshot, services []*api.Service, stack, folder string) string {
	for _, svc := range services {
		if claims.StackOf(svc) != stack {
			continue
		}
		for _, other := range mounts.ProjectFolders(s, svc) {
			if claims.Within(folder, other) {
				folder = other
			}
		}
	}
	return folder
}

// replicas returns the next tasks of the replicas that m takes along, with or without a claim.
func (g group) replicas(s *store.Snapshot, m *skep.VolumeMove) []*api.Task {
	slots := slices.Clone(g.claims)
	for _, svc := range g.existing(s) {
		isCarried := m.CarriesServices && placement.IsSingle(svc.Spec)
		if model.Job(svc.Spec) || !isCarried && !movesPin(s, svc, m.From.NodeId) {
			continue
		}
		for t := range s.TasksOf(svc.Id) {
			slots = append(slots, &skep.VolumeClaim{Service: store.NameOf(svc), Slot: t.Slot})
		}
	}
	return transfer.Replicas(s, slots)
}

// portObstacles returns why a machine could not serve the loopback ports of svc.
func portObstacles(s *store.Snapshot, svc *api.Service, to pair.Machine) (obstacles []string) {
	host := state.NodeName(to.Engine)
	for _, port := range mounts.LoopbackPorts(svc) {
		if !to.ServesLoopback() {
			return []string{fmt.Sprintf("node %s cannot serve the loopback ports of service %s: upgrade its swarmd", host, store.NameOf(svc))}
		}
		for t := range s.TasksOn(to.Engine.GetId()) {
			other, _ := s.Services.Get(t.ServiceId)
			hasPort := slices.ContainsFunc(mounts.LoopbackPorts(other), func(p state.LoopbackPort) bool { return p.Listen == port.Listen })
			if hasPort && wanted(t) && other != svc {
				obstacles = append(obstacles, fmt.Sprintf("service %s needs port %s, which service %s has on node %s: "+
					"change one of the ports, or choose another node", store.NameOf(svc), port.Listen, store.NameOf(other), host))
			}
		}
	}
	return obstacles
}

// portWarnings names the ports that m takes to another node.
func portWarnings(s *store.Snapshot, m *skep.VolumeMove) []string {
	warnings := site.TransferWarnings(s, m)
	for _, svc := range (group{services: m.Services}).existing(s) {
		for _, port := range mounts.LoopbackPorts(svc) {
			warnings = append(warnings, fmt.Sprintf("port %s of service %s moves to node %s too: programs on node %s can no longer reach it",
				port.Listen, store.NameOf(svc), m.To.Hostname, m.From.Hostname))
		}
	}
	return warnings
}

// unreplaced waits for the orchestrator to replace the tasks that m or its change of pin has stopped.
func unreplaced(s *store.Snapshot, m *skep.VolumeMove) transfer.Wait {
	for _, svc := range (group{services: m.Services}).existing(s) {
		if model.Job(svc.Spec) || state.StackStopped(svc.Spec) {
			continue
		}
		newest := map[uint64]*api.Task{}
		for _, t := range slices.SortedFunc(s.TasksOf(svc.Id), model.ByCreation) {
			newest[t.Slot] = t
		}
		for _, t := range newest {
			stopped := state.StoppedForData(t) && (m.CarriesServices || pin.Node(t.Spec) == m.From.NodeId)
			if stopped && t.DesiredState != api.TaskState_REMOVE {
				return transfer.Wait{Text: "service " + store.NameOf(svc) + " has no new task yet"}
			}
		}
	}
	return transfer.Wait{}
}

// closedPorts waits for the destination of m to open the loopback ports of the services that run there.
func closedPorts(s *store.Snapshot, m *skep.VolumeMove) transfer.Wait {
	to, _ := s.Nodes.Get(m.To.NodeId)
	machine := pair.MachineOf(s.Nodes.Get, to)
	for t := range s.TasksOn(m.To.NodeId) {
		svc, _ := s.Services.Get(t.ServiceId)
		ports, _ := state.LoopbackPorts(t.Spec) // a stored spec is valid
		name := store.NameOf(svc)
		if len(ports) > 0 && wanted(t) && slices.Contains(m.Services, name) && !machine.OpenPorts().Has(name, ports) {
			taken := loopback.PortsError(machine.Problem()).About(name)
			text := fmt.Sprintf("node %s has not opened the loopback ports of service %s", m.To.Hostname, name)
			return transfer.Wait{Text: cmp.Or(taken, text), Failing: taken != ""}
		}
	}
	return transfer.Wait{}
}

// takePinnedAlong adds the services that have a pin but no data to the moves of a drain, which would otherwise stop them.
func (p *planner) takePinnedAlong(ctx context.Context, from *skep.MoveEndpoint, destinations []*skep.MoveEndpoint) {
	for _, svc := range pinnedOn(p.s, from.NodeId) {
		g := p.groupOf(from.NodeId, tieOf(store.NameOf(svc)))
		if len(g.claims) > 0 || p.isPlanned(store.NameOf(svc)) {
			continue
		}
		obstacles := p.placePinned(ctx, g, from, destinations)
		awaitsItsFolders := isStopped(svc) && slices.ContainsFunc(foldersOf(svc), func(b *api.Mount) bool { return p.willBeCopied(b.Source) })
		needsHostFolder := p.carries && len(foldersOf(svc)) > len(mounts.ProjectFolders(p.s, svc))
		if len(g.localNetworks(p.s)) > 0 || awaitsItsFolders || needsHostFolder {
			p.addObstacles(obstacles)
		} else if len(obstacles) > 0 {
			p.warn("service %s stays pinned to node %s, and does not run while that is drained: %s", store.NameOf(svc), from.Hostname, obstacles[0])
		}
	}
}

// placePinned is [planner.place] for a group without claims. It joins a planned move, or else gets one without volumes.
func (p *planner) placePinned(ctx context.Context, g group, from *skep.MoveEndpoint, destinations []*skep.MoveEndpoint) []string {
	for _, svc := range g.existing(p.s) {
		for _, b := range foldersOf(svc) {
			mayBeCopied := p.carries && mounts.ProjectFolderAbove(p.s, svc, b.Source) != ""
			if !b.Readonly && !isStopped(svc) && !mayBeCopied {
				return []string{fmt.Sprintf("service %s writes to bind mount %s: to take it along, first stop it and copy or mount that path "+
					"on the other node", store.NameOf(svc), b.Source)}
			}
		}
	}
	binds := p.bindMounts(g)
	// A service that a move carries is down during its last pass, so it joins only one of its own stack.
	fits := func(m *skep.VolumeMove) bool {
		return (!p.carries || p.sharesStack(g, m)) && len(p.atDestination(p.leaving(m, g.services...), m)) == 0
	}
	if i := slices.IndexFunc(p.plan.Moves, fits); i >= 0 && len(binds) == 0 {
		p.plan.Moves[i].Services = p.leaving(p.plan.Moves[i], g.services...).services
		return nil
	}
	return p.place(ctx, g, from, destinations).obstacles
}
