package apply

import (
	"context"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/service/fit"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// This file asks package placement for the machines of a project's services, and checks the one that the user wants.

// IsProject reports whether the stack is a Compose project.
func (r *Request) IsProject() bool { return slices.ContainsFunc(r.Specs(), state.IsProject) }

// Swarm returns the swarm in s as it will be once the services of r are written.
func (r *Request) Swarm(s *store.Snapshot) placement.Swarm {
	return placement.New(s, claims.NewIndex(s)).During(r.byName)
}

// chooseMachines returns where the services go that have no machine yet.
func (r *Request) chooseMachines(s *store.Snapshot) *placement.Choice {
	requested, _ := s.Nodes.Get(r.Options.NodeId)
	return r.Swarm(s).Choose(r.Options.Name, requested, func(svc *api.Service, n *api.Node) bool {
		service := r.byName[store.NameOf(svc)]
		if service.GetLoopbackPorts() != "" && !pair.MachineOf(s.Nodes.Get, n).ServesLoopback() {
			return false
		}
		if state.HasHostSettings(service.GetSpec().GetTask()) {
			return lackOf(s, service, n) == ""
		}
		isFreeToChoose := svc.GetId() == "" && requested == nil // a limit moves no service, and overrules no user
		return !isFreeToChoose || !lacksHardware(service, n)
	})
}

// recordMachines stores the machines of the services before the first of them is written.
func (d *Deployment) recordMachines(ctx context.Context) error {
	if caller := rights.From(ctx); caller.Restricted() && !caller.Deploys(d.Options.Name) {
		return nil // the guard refuses its writes
	}
	if !d.IsProject() || d.hasFinalSpecs() || !d.chooseMachines(d.store.Read()).Changes() {
		return nil
	}
	ctx = context.Background() // the caller's rights do not apply to the leader's records
	return d.store.Update(ctx, func(tx *store.Tx) error { return d.chooseMachines(tx.Snapshot).Store(tx) })
}

// CheckRequestedNode returns why a new project cannot run on the node that the user has asked for. s has the nodes' reports.
func (r *Request) CheckRequestedNode(s *store.Snapshot) error {
	if r.Options.NodeId == "" {
		return nil
	}
	n, exists := s.Nodes.Get(r.Options.NodeId)
	switch {
	case !r.IsProject():
		return model.Errorf(model.Invalid, "only a Compose project can be given a node: use placement constraints in a stack file")
	case !exists:
		return model.Errorf(model.NotFound, "node %.80s was not found: see 'swarmctl node ls'", r.Options.NodeId)
	case !r.chooseMachines(s).IsNew:
		return nil
	}
	if obstacle := r.obstacleOn(s, n); obstacle != "" {
		return model.Errorf(model.Precondition, "%s cannot run on node %s, %s; nothing was changed", r.Options.Name, state.NodeName(n), obstacle)
	}
	return nil
}

// obstacleOn says why a new project cannot run on n, and what to do. It continues a sentence about the node.
func (r *Request) obstacleOn(s *store.Snapshot, n *api.Node) string {
	ref := pair.Ref(s.Nodes.All(), n)
	switch {
	case !model.HasRuntime(n, model.RuntimeContainer):
		return "which runs no containers; choose another node"
	case n.GetSpec().GetAvailability() != api.NodeSpec_ACTIVE:
		return "which is not active; run 'swarmctl node activate " + ref + "', or choose another node"
	case !fit.Available(n):
		return "which is not ready; see 'swarmctl cluster health', or choose another node"
	}
	moveLater := "; deploy it without --node, and then run 'swarmctl stack move " + escape.Argument(r.Options.Name) + " --to " + ref + "'"
	for _, service := range r.Services {
		spec, name := service.Spec, service.Spec.Annotations.Name
		if model.IsGlobal(spec) || isKeptOff(service, n) {
			continue
		}
		if home := otherDataNode(s, spec, n); home != nil {
			return "because the data of " + name + " is on node " + state.NodeName(home) + moveLater
		}
		if pinned, isPinned := s.Nodes.Get(pin.Node(spec.Task)); isPinned && pinned != n && !state.HasHostSettings(spec.Task) {
			return "because the folders of " + name + " are on node " + state.NodeName(pinned) + moveLater
		}
		if lacked := placement.LackedPath(service, n); lacked != nil && placement.IsSingle(spec) {
			other, _ := s.Nodes.Get(lacked.NodeId)
			return "which lacks " + escape.Argument(lacked.Path) + "; " + name + " mounts that path, and node " + state.NodeName(other) +
				" has it; copy it, or choose that node"
		}
		if state.HasHostSettings(spec.Task) {
			if lack := lackOf(s, service, n); lack != "" {
				return "which " + lack + " for " + name + "; provide that, or choose another node"
			}
		}
	}
	return ""
}

// isKeptOff reports whether the user's own constraints exclude n for a service.
func isKeptOff(service *skep.StackService, n *api.Node) bool {
	return !model.MeetsConstraints(n, ownPlacement(service))
}

// ownPlacement returns the constraints of a service without the pin that Skep has added.
func ownPlacement(service *skep.StackService) *api.Placement {
	constraints := slices.Clone(service.Spec.GetTask().GetPlacement().GetConstraints())
	declared := service.GetMounts().GetPin()
	if declared == nil || declared.Reason != skep.NodePin_USER {
		constraints = slices.DeleteFunc(constraints, func(c string) bool { return pin.Parse(c) != "" })
	}
	return &api.Placement{Constraints: constraints}
}

// otherDataNode returns a node that has data of a service, unless n has it or there is none.
func otherDataNode(s *store.Snapshot, spec *api.ServiceSpec, n *api.Node) *api.Node {
	homes := dataNodes(s, spec)
	if slices.Contains(homes, n.Id) {
		return nil
	}
	for _, id := range homes {
		if home, exists := s.Nodes.Get(id); exists {
			return home
		}
	}
	return nil
}

// checkConstraintsOfPinned refuses constraints that send a service to another node than the one with its project's folders.
// No node would meet both.
func (d *Deployment) checkConstraintsOfPinned(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) error {
	service := d.byName[spec.Annotations.Name]
	reason := service.GetMounts().GetPin().GetReason()
	pinned, isPinned := s.Nodes.Get(pin.Node(spec.Task))
	if !isPinned || reason != skep.NodePin_FOLDER && reason != skep.NodePin_SHARED_VOLUME {
		return nil
	}
	isUnchanged := old != nil && slices.Equal(old.Spec.Task.GetPlacement().GetConstraints(), spec.Task.GetPlacement().GetConstraints())
	if isUnchanged || !isKeptOff(service, pinned) {
		return nil
	}
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		if !isKeptOff(service, m.Engine) {
			return model.Errorf(model.Precondition, "its constraints exclude node %s, which has the project's folders; remove them, and "+
				"to take the project to another node, deploy it and run 'swarmctl stack move %s --to %s'",
				state.NodeName(pinned), escape.Argument(d.Options.Name), pair.Ref(s.Nodes.All(), m.Engine))
		}
	}
	return nil // a node may get its labels later
}
