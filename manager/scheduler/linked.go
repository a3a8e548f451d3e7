package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// routeWithLinked chooses the node for a task that its own data does not place, if volumes link it to other tasks. It
// prefers the node with most of their data, then one that suits all their services, then one with room for all, and
// then the machine that the table of package placement has decided on, or else that of the project.
func (p *planner) routeWithLinked(t *api.Task, d *requirements, decided placement.Decision) route {
	svc, _ := p.s.Services.Get(t.GetServiceId())
	if !claims.MayHaveLocalData(t.GetSpec()) || !claims.Linkable(svc) {
		return route{}
	}
	declared := p.declaredServices(claims.StackOf(svc))
	linked := claims.Group(p.swarm(svc).Services(claims.StackOf(svc)), svc)
	if len(linked) == 0 {
		return route{}
	}
	data := p.claims.DataByNode(p.s, linked)
	if decided.Waits && len(data) == 0 {
		return route{}
	}
	preferred := decided.Node
	if preferred == nil {
		preferred = p.swarm(svc).ProjectMachine(claims.StackOf(svc))
	}
	var best *node
	var bestRank []int
	for object := range p.nodeObjects {
		n := p.byID[object.GetId()]
		if data[n.id] > 0 && reconnecting(object, t) {
			const reason = "the volumes of its linked services are on node %s, which has not reconnected yet"
			return route{waitFor: n.id, reason: fmt.Sprintf(reason, state.NodeName(object))}
		}
		if !d.eligible(object) || !p.hasRoom(t, d, n) {
			continue
		}
		rank := []int{
			-data[n.id], countUnsuited(object, linked, declared), oneIf(!p.hasRoomForAll(object, linked)),
			oneIf(n.id != preferred.GetId()), oneIf(n.stopping), int(n.active),
		}
		if best == nil || cmp.Or(slices.Compare(rank, bestRank), cmp.Compare(n.id, best.id)) < 0 {
			best, bestRank = n, rank
		}
	}
	return route{to: best}
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

// deployFiles caches the services in the files of one deploy, by name.
type deployFiles struct {
	resourceID string
	services   map[string]*skep.StackService
}

// declaredServices returns the services of the latest running deploy of a stack. A deploy writes them in the order of
// their dependencies, so the service that links two others may not exist yet.
func (p *planner) declaredServices(stack string) map[string]*skep.StackService {
	running := slices.DeleteFunc(collection.Deploys().All(p.s), func(d *skep.StackDeploy) bool {
		return d.Stack != stack || d.Phase != skep.StackDeploy_WRITING
	})
	if len(running) == 0 {
		return nil
	}
	latest := slices.MaxFunc(running, func(a, b *skep.StackDeploy) int { return a.StartedAt.AsTime().Compare(b.StartedAt.AsTime()) })
	if id := state.DeployID(stack, latest.Id); id != p.files.resourceID {
		p.files = deployFiles{id, map[string]*skep.StackService{}}
		parts, _ := collection.DeployFiles(p.s, latest) // the deploy reports damaged files
		for _, part := range parts {
			if s := part.GetService(); s != nil {
				p.files.services[s.GetSpec().GetAnnotations().GetName()] = s
			}
		}
	}
	return p.files.services
}

// countUnsuited counts the services that n could not run even if it were empty.
func countUnsuited(n *api.Node, services []*api.Service, declared map[string]*skep.StackService) (count int) {
	missing := func(path *skep.NodePath) bool { return path.NodeId == n.GetId() && path.Kind == skep.NodePath_MISSING }
	for _, svc := range services {
		lacksBindSource := slices.ContainsFunc(declared[store.NameOf(svc)].GetMountFacts().GetPaths(), missing)
		if lacksBindSource || !requirementsOf(&api.Task{Spec: svc.Spec.GetTask()}).eligible(n) {
			count++
		}
	}
	return count
}

// hasRoomForAll reports whether n has the resources and host ports for all replicas of some services.
func (p *planner) hasRoomForAll(n *api.Node, services []*api.Service) bool {
	var total fit.Needs
	counted := map[string]bool{}
	for _, svc := range services {
		needs := fit.NeedsOf(svc.Spec.GetTask(), svc.Spec.GetEndpoint().GetPorts())
		replicas := int64(svc.Spec.GetReplicated().GetReplicas()) + int64(oneIf(model.Job(svc.Spec)))
		total.CPU += replicas * needs.CPU
		total.Memory += replicas * needs.Memory
		total.Generic = append(total.Generic, needs.Generic...)
		total.Ports = append(total.Ports, needs.Ports...)
		counted[svc.Id] = true
	}
	if !total.Competes() {
		return true
	}
	var others []*api.Task
	for _, half := range pair.MachineOf(p.s.Nodes.Get, n).Nodes() {
		others = slices.AppendSeq(others, p.s.TasksOn(half.GetId()))
	}
	room := fit.Total(n, slices.DeleteFunc(others, func(t *api.Task) bool { return !active(t) || counted[t.ServiceId] }))
	return room.HasResources(&total) && room.HasPorts(&total)
}
