package hostsettings

import (
	"context"
	"slices"
	"strings"
	"sync"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/swarmds"
)

// NetworkServer serves LocalNetworks. All fields are required.
type NetworkServer struct {
	skep.UnimplementedLocalNetworksServer
	Store *store.Store
	Ask   swarmds.Ask
	// AwaitPairing returns once no engine is about to be paired.
	AwaitPairing func(context.Context) error
	// WithReports returns the state of Store with the reports that the nodes give now.
	WithReports func(context.Context) (*store.Snapshot, error)
	// ForStack, if set, returns a context that limits a request to the machines that matter for a project.
	ForStack func(ctx context.Context, stack string) context.Context
	// ReleaseNames frees the container names of the removed services of a stack. It returns the nodes that have not confirmed it.
	ReleaseNames func(ctx context.Context, stack string) []string
}

// ListLocalNetworks asks the nodes for the networks with the given names.
func (server *NetworkServer) ListLocalNetworks(ctx context.Context, r *skep.ListLocalNetworksRequest) (*skep.ListLocalNetworksResponse, error) {
	if err := server.AwaitPairing(ctx); err != nil {
		return nil, err
	}
	if r.GetForStack() != "" && server.ForStack != nil && areKnownTo(server.Store.Read(), r.ForStack, r.Names) {
		ctx = server.ForStack(ctx, r.ForStack)
	}
	networks := server.list(ctx, server.Store.Read(), r.GetNames())
	if slices.ContainsFunc(networks, (*skep.LocalNetwork).GetMembersUnknown) { // the network may be gone since that report
		current, err := server.WithReports(ctx)
		if err != nil {
			return nil, err
		}
		networks = server.list(ctx, current, r.GetNames())
	}
	return &skep.ListLocalNetworksResponse{Networks: networks}, ctx.Err()
}

// areKnownTo reports whether each network belongs to the swarm, or a service of the stack has joined it.
func areKnownTo(s *store.Snapshot, stack string, names []string) bool {
	var joined []string
	for svc := range s.Services.All() {
		if claims.StackOf(svc) == stack {
			joined = append(joined, state.LocalNetworkNames(svc.GetSpec().GetTask())...)
		}
	}
	return !slices.ContainsFunc(names, func(name string) bool {
		_, inSwarm := s.Networks.Named(name)
		return !inSwarm && !slices.Contains(joined, name)
	})
}

func (server *NetworkServer) list(ctx context.Context, s *store.Snapshot, names []string) []*skep.LocalNetwork {
	machines := claims.Asked(ctx, pairedMachines(s))
	found := make([][]*skep.LocalNetwork, len(machines))
	var calls sync.WaitGroup
	for i, m := range machines {
		calls.Go(func() { found[i] = Networks(ctx, server.Ask, s, m, names) })
	}
	calls.Wait()
	networks := slices.Concat(found...)
	for _, name := range names {
		networks = addServices(s, networks, name)
	}
	return networks
}

// pairedMachines returns the paired machines whose engine is up, by name.
func pairedMachines(s *store.Snapshot) []pair.Machine {
	machines := slices.DeleteFunc(slices.Collect(pair.Machines(s.Nodes.Get, s.Nodes.All())), func(m pair.Machine) bool {
		return !m.Paired() || model.NodeLost(m.Engine)
	})
	slices.SortFunc(machines, func(a, b pair.Machine) int {
		return strings.Compare(state.NodeName(a.Engine), state.NodeName(b.Engine))
	})
	return machines
}

// Networks returns those of some local networks that m has, with the containers on them that are no tasks.
func Networks(ctx context.Context, ask swarmds.Ask, s *store.Snapshot, m pair.Machine, names []string) []*skep.LocalNetwork {
	reply, err := surveyWith(ctx, ask, m, []state.Need{state.NeedLocalNetworks}, names)
	networks := reply.GetNetworks()
	if err != nil || len(reply.GetLacking()) > 0 {
		reported := claims.NewIndex(s).Inventory(m.Engine.GetId()).GetReport().GetBridgeNetworks()
		for _, name := range names {
			isBuiltIn := name == state.HostNetwork || name == state.DefaultBridge
			if slices.Contains(reported, name) || isBuiltIn && err != nil {
				networks = append(networks, &skep.LocalNetwork{Name: name, MembersUnknown: true})
			}
		}
	}
	for _, n := range networks {
		n.NodeName = state.NodeName(m.Engine)
		n.NodeId = m.Engine.GetId()
	}
	return networks
}

// addServices adds the services on the network with the given name to its members, also where a node lacks it now.
func addServices(s *store.Snapshot, networks []*skep.LocalNetwork, name string) []*skep.LocalNetwork {
	for node := range s.Nodes.All() {
		members := ServiceMembers(s, node.GetId(), name)
		if len(members) == 0 {
			continue
		}
		i := slices.IndexFunc(networks, func(n *skep.LocalNetwork) bool { return n.Name == name && n.NodeName == state.NodeName(node) })
		if i < 0 {
			i = len(networks)
			networks = append(networks, &skep.LocalNetwork{Name: name, NodeName: state.NodeName(node)})
		}
		networks[i].Members = append(networks[i].Members, members...)
	}
	return networks
}

// ServiceMembers describes the services that use a local network of a node.
func ServiceMembers(s *store.Snapshot, nodeID, network string) (members []*skep.LocalNetworkMember) {
	for svc := range s.Services.All() {
		if _, joins := state.LocalNetworkOf(svc.GetSpec().GetTask(), network); joins && belongsOn(s, svc, nodeID) {
			members = append(members, &skep.LocalNetworkMember{Name: store.NameOf(svc), Project: claims.StackOf(svc)})
		}
	}
	return members
}

// belongsOn reports whether svc is pinned to a node, or is global and has a task there.
func belongsOn(s *store.Snapshot, svc *api.Service, nodeID string) bool {
	if pinned := pin.Node(svc.GetSpec().GetTask()); pinned != "" {
		return pinned == nodeID
	}
	return slices.ContainsFunc(slices.Collect(s.TasksOf(svc.GetId())), func(t *api.Task) bool { return t.GetNodeId() == nodeID })
}

// RemoveLocalNetworks removes the networks that swarmd has created for a stack, unless they are in use. It also frees
// the container names of the services that are gone.
func (server *NetworkServer) RemoveLocalNetworks(ctx context.Context, r *skep.RemoveLocalNetworksRequest) (*skep.RemoveLocalNetworksResponse, error) {
	if r.GetStack() == "" {
		return nil, model.Errorf(model.Invalid, "the request names no stack")
	}
	s := server.Store.Read()
	response := &skep.RemoveLocalNetworksResponse{ReservingNodes: server.ReleaseNames(ctx, r.Stack)}
	for _, m := range pairedMachines(s) {
		node := state.NodeName(m.Engine)
		removal := &skep.NetworkRemoval{Stack: r.Stack, UsedByServices: networksUsedOn(s, m.Engine.GetId())}
		request := &skep.NodeHostRequest{Step: &skep.NodeHostRequest_RemoveNetworks{RemoveNetworks: removal}}
		reply, err := send(ctx, server.Ask, m, request, surveyTimeout)
		createsNone := model.KindOf(err) == model.Unimplemented
		if err != nil && !createsNone {
			response.FailedNodes = append(response.FailedNodes, node)
		}
		for _, n := range reply.GetRemovedNetworks() {
			n.NodeName = node
			response.Removed = append(response.Removed, n)
		}
		for _, n := range reply.GetNetworks() {
			n.NodeName = node
			n.Members = append(n.Members, ServiceMembers(s, m.Engine.GetId(), n.Name)...)
			response.Kept = append(response.Kept, n)
		}
	}
	return response, ctx.Err()
}

func networksUsedOn(s *store.Snapshot, nodeID string) []string {
	var specs []*api.TaskSpec
	for svc := range s.Services.All() {
		if task := svc.GetSpec().GetTask(); state.HasHostSettings(task) && belongsOn(s, svc, nodeID) {
			specs = append(specs, task)
		}
	}
	return state.LocalNetworkNames(specs...)
}

// MemberNames lists the first members of a network in a sentence.
func MemberNames(n *skep.LocalNetwork) string {
	const shown = 10
	var names []string
	for _, m := range n.GetMembers() {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	if len(names) > shown {
		return strings.Join(names[:shown], ", ") + " and more"
	}
	return strings.Join(names, ", ")
}
