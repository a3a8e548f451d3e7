package apply

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/hostsettings"
	"skep/internal/service/pin"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store"
)

// This file keeps the services on a local network with the network's other containers.

const localNetworksGuide = "docs/local-networks.md"

// networkTies returns what a service shares with those that must be on its node: its network namespace, and the local
// networks that its project declares. An external network can exist on several nodes.
func networkTies(service *skep.StackService) []string {
	ties := []string{"service " + state.NetworkGroup(service.Spec)}
	for _, n := range state.LocalNetworksOf(service.Spec.GetTask()) {
		if n.Definition != nil && !model.IsGlobal(service.Spec) {
			ties = append(ties, "network "+n.Name)
		}
	}
	return ties
}

// networkHomes returns the nodes on which a local network has containers or services.
func networkHomes(s *store.Snapshot, service *skep.StackService, network string) (homes []*api.Node) {
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		hasContainers := slices.ContainsFunc(service.GetMountFacts().GetNeeds(), func(answer *skep.NodeNeeds) bool {
			return answer.NodeId == m.Engine.GetId() && slices.Contains(answer.OccupiedNetworks, network)
		})
		if hasContainers || len(hostsettings.ServiceMembers(s, m.Engine.GetId(), network)) > 0 {
			homes = append(homes, m.Engine)
		}
	}
	return homes
}

// hasHostTraefik reports whether a Traefik on the host's network could route to a service on n.
func hasHostTraefik(service *skep.StackService, n *api.Node) bool {
	return slices.ContainsFunc(service.GetMountFacts().GetNeeds(), func(answer *skep.NodeNeeds) bool {
		return answer.NodeId == n.GetId() && answer.HasHostTraefik
	})
}

// networkObstacle says why a service would be cut off from the other containers of a local network on n, or returns "".
// It continues a sentence about the node. The user's own constraints may choose such a node.
func networkObstacle(s *store.Snapshot, service *skep.StackService, n *api.Node) string {
	if model.IsGlobal(service.Spec) {
		return ""
	}
	reason := service.GetMounts().GetPin().GetReason()
	pinnedToFolder := reason == skep.NodePin_FOLDER || reason == skep.NodePin_SHARED_VOLUME
	isAllowed := func(home *api.Node) bool { return model.MeetsConstraints(home, service.Spec.Task.GetPlacement()) }
	for _, network := range state.LocalNetworksOf(service.Spec.GetTask()) {
		homes := networkHomes(s, service, network.Name)
		if len(homes) == 0 || slices.Contains(homes, n) { // the deployed version of the service counts too
			continue
		}
		wouldCreateAnother := pinnedToFolder && network.Definition != nil
		if wouldCreateAnother || slices.ContainsFunc(homes, isAllowed) {
			return fmt.Sprintf("does not run the other containers of network %s, which are on %s", network.Name, nodeNames(homes))
		}
	}
	return ""
}

func nodeNames(nodes []*api.Node) string {
	var names []string
	for _, n := range nodes {
		names = append(names, state.NodeName(n))
	}
	slices.Sort(names)
	return strings.Join(names, " and ")
}

// needsConstraint reports whether only the user can choose among the nodes that fit a group, because each has a network
// of the same name.
func needsConstraint(s *store.Snapshot, group []*skep.StackService, fitting []*api.Node) bool {
	if len(fitting) < 2 {
		return false
	}
	joinsExisting := false
	for _, member := range group {
		if slices.ContainsFunc(fitting, func(n *api.Node) bool { return livesOn(s, member.Spec, n) }) {
			return false
		}
		if withTraefik := slices.DeleteFunc(slices.Clone(fitting), func(n *api.Node) bool { return !hasHostTraefik(member, n) }); len(withTraefik) == 1 {
			return false
		}
		for _, network := range state.LocalNetworksOf(member.Spec.GetTask()) {
			joinsExisting = joinsExisting || network.Definition == nil || len(networkHomes(s, member, network.Name)) > 0
		}
	}
	return joinsExisting
}

func constraintNeeded(fitting []string) error {
	return model.Errorf(model.Precondition, "%s each have the local network that it needs; choose one with "+
		"deploy: {placement: {constraints: [node.hostname==%s]}}", strings.Join(fitting, " and "), fitting[0])
}

func joinsFirstLocalNetwork(old *api.Service, spec *api.ServiceSpec) bool {
	return len(state.LocalNetworksOf(spec.Task)) > 0 && len(state.LocalNetworksOf(old.GetSpec().GetTask())) == 0
}

// checkNotLocal refuses an overlay that would have the name of a local network in use. An engine cannot tell them apart.
func checkNotLocal(s *store.Snapshot, stack, name string) error {
	var own, others []*api.Service
	for svc := range s.Services.All() {
		if _, joins := state.LocalNetworkOf(svc.GetSpec().GetTask(), name); !joins {
			continue
		}
		if claims.StackOf(svc) == stack {
			own = append(own, svc)
		} else {
			others = append(others, svc)
		}
	}
	if len(others) > 0 {
		return model.Errorf(model.Precondition, "other stacks use a local network of this name, which only an admin's project can join, "+
			"and only without driver: overlay; otherwise choose another name, or follow \"Change to an overlay\" in %s", localNetworksGuide)
	}
	if len(own) == 0 {
		return nil
	}
	where := "its nodes"
	if n, pinned := s.Nodes.Get(pin.Node(own[0].Spec.Task)); pinned {
		where = state.NodeName(n)
	}
	return model.Errorf(model.Precondition, "the stack uses a local network of this name, which cannot become an overlay while it runs; "+
		"run 'swarmctl stack rm %s', which stops the project and keeps its data, then 'docker network rm %s' on %s if the network remains, "+
		"and deploy again", stack, escape.Argument(name), where)
}

// checkStillLocal refuses to roll back to a local network that the stack has left for an overlay of the same name.
func (d *Deployment) checkStillLocal(s *store.Snapshot, spec *api.ServiceSpec) error {
	for _, name := range state.LocalNetworkNames(spec.Task) {
		if _, inSwarm := s.Networks.Named(name); !inSwarm || name == state.DefaultBridge { // a swarm lists that one too
			continue
		}
		joins := func(v *api.Service) bool {
			_, joined := state.LocalNetworkOf(v.GetSpec().GetTask(), name)
			return joined
		}
		if !slices.ContainsFunc(lookup.ServicesOf(s, d.Options.Name), joins) {
			return model.Errorf(model.Precondition, "the revision has %s as a local network, but that is now a network of the swarm; "+
				"choose a later revision, or deploy the earlier files with 'swarmctl up'", name)
		}
	}
	return nil
}
