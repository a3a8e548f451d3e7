package command

import (
	"cmp"
	"context"
	"slices"

	"skep/api"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
	"skep/model"
)

func (f Finder[T]) AllNames(ctx context.Context) (names []string) {
	items, _ := f.List(ctx, Query{})
	for _, item := range items {
		names = append(names, f.Name(item))
	}
	return names
}

func ConfigFinder(control api.ControlClient) Finder[*api.Config] {
	return Finder[*api.Config]{
		Kind: "config",
		Name: func(c *api.Config) string { return c.GetSpec().GetAnnotations().GetName() },
		Get: func(ctx context.Context, id string) (*api.Config, error) {
			r, err := control.GetConfig(ctx, &api.GetConfigRequest{ConfigId: id})
			return r.GetConfig(), err
		},
		List: func(ctx context.Context, q Query) ([]*api.Config, error) {
			r, err := control.ListConfigs(ctx, &api.ListConfigsRequest{Filters: &api.ListConfigsRequest_Filters{
				Names: q.Names, NamePrefixes: q.NamePrefixes, IdPrefixes: q.IDPrefixes}})
			return r.GetConfigs(), err
		},
	}
}

func NetworkFinder(control api.ControlClient) Finder[*api.Network] {
	return Finder[*api.Network]{
		Kind: "network",
		Name: NetworkName,
		Get: func(ctx context.Context, id string) (*api.Network, error) {
			r, err := control.GetNetwork(ctx, &api.GetNetworkRequest{NetworkId: id})
			return r.GetNetwork(), err
		},
		List: func(ctx context.Context, q Query) ([]*api.Network, error) {
			r, err := control.ListNetworks(ctx, &api.ListNetworksRequest{Filters: &api.ListNetworksRequest_Filters{
				Names: q.Names, NamePrefixes: q.NamePrefixes, IdPrefixes: q.IDPrefixes}})
			return r.GetNetworks(), err
		},
	}
}

func NetworkName(n *api.Network) string { return n.GetSpec().GetAnnotations().GetName() }

func NodeFinder(control api.ControlClient) Finder[*api.Node] {
	return Finder[*api.Node]{
		Kind: "node",
		Name: NodeName,
		Get: func(ctx context.Context, id string) (*api.Node, error) {
			r, err := control.GetNode(ctx, &api.GetNodeRequest{NodeId: id})
			return r.GetNode(), err
		},
		List: func(ctx context.Context, q Query) ([]*api.Node, error) {
			r, err := control.ListNodes(ctx, &api.ListNodesRequest{Filters: &api.ListNodesRequest_Filters{
				Names: q.Names, NamePrefixes: q.NamePrefixes, IdPrefixes: q.IDPrefixes}})
			return r.GetNodes(), err
		},
	}
}

// NodeName returns a node's name for display. It is escaped because the node chooses it.
func NodeName(n *api.Node) string { return escape.Line(RawNodeName(n)) }

// RawNodeName is for listings, which match filters against the exact name and escape their own output.
func RawNodeName(n *api.Node) string {
	return cmp.Or(n.GetDescription().GetHostname(), n.GetSpec().GetAnnotations().GetName(), n.Id)
}

func NodeNames(ctx context.Context, control api.ControlClient) (map[string]string, error) {
	r, err := control.ListNodes(ctx, &api.ListNodesRequest{})
	if err != nil {
		return nil, err
	}
	names := make(map[string]string, len(r.Nodes))
	for _, n := range r.Nodes {
		names[n.Id] = RawNodeName(n)
	}
	return names, nil
}

func SecretFinder(control api.ControlClient) Finder[*api.Secret] {
	return Finder[*api.Secret]{
		Kind: "secret",
		Name: func(s *api.Secret) string { return s.GetSpec().GetAnnotations().GetName() },
		Get: func(ctx context.Context, id string) (*api.Secret, error) {
			r, err := control.GetSecret(ctx, &api.GetSecretRequest{SecretId: id})
			return r.GetSecret(), err
		},
		List: func(ctx context.Context, q Query) ([]*api.Secret, error) {
			r, err := control.ListSecrets(ctx, &api.ListSecretsRequest{Filters: &api.ListSecretsRequest_Filters{
				Names: q.Names, NamePrefixes: q.NamePrefixes, IdPrefixes: q.IDPrefixes}})
			return r.GetSecrets(), err
		},
	}
}

func ServiceFinder(control api.ControlClient) Finder[*api.Service] {
	return Finder[*api.Service]{
		Kind: "service", stacked: true,
		Name: ServiceName,
		Get: func(ctx context.Context, id string) (*api.Service, error) {
			r, err := control.GetService(ctx, &api.GetServiceRequest{ServiceId: id})
			return r.GetService(), err
		},
		List: func(ctx context.Context, q Query) ([]*api.Service, error) {
			r, err := control.ListServices(ctx, &api.ListServicesRequest{Filters: &api.ListServicesRequest_Filters{
				Names: q.Names, NamePrefixes: q.NamePrefixes, IdPrefixes: q.IDPrefixes}})
			return r.GetServices(), err
		},
	}
}

func ServiceName(s *api.Service) string { return s.GetSpec().GetAnnotations().GetName() }

// StackFilter selects the objects of a stack, or of all stacks if name is empty.
func StackFilter(name string) map[string]string { return map[string]string{model.StackLabel: name} }

func StackServices(ctx context.Context, control api.ControlClient, name string) ([]*api.Service, error) {
	r, err := control.ListServices(ctx, &api.ListServicesRequest{Filters: &api.ListServicesRequest_Filters{Labels: StackFilter(name)}})
	slices.SortFunc(r.GetServices(), func(x, y *api.Service) int { return cmp.Compare(ServiceName(x), ServiceName(y)) })
	return r.GetServices(), err
}

// TasksOfServices lists the tasks of at least one service.
func TasksOfServices(ctx context.Context, control api.ControlClient, services ...*api.Service) ([]*api.Task, error) {
	filters := &api.ListTasksRequest_Filters{}
	for _, s := range services {
		filters.ServiceIds = append(filters.ServiceIds, s.Id)
	}
	r, err := control.ListTasks(ctx, &api.ListTasksRequest{Filters: filters})
	return r.GetTasks(), err
}

// EngineFinder is [NodeFinder] for a node with data. Until they are paired, a swarmd has the same name as its engine.
func EngineFinder(control api.ControlClient) Finder[*api.Node] {
	f := NodeFinder(control)
	list := f.List
	f.List = func(ctx context.Context, q Query) ([]*api.Node, error) {
		nodes, err := list(ctx, q)
		if engines := slices.DeleteFunc(slices.Clone(nodes), pair.WantsEngine); len(engines) > 0 {
			return engines, err
		}
		return nodes, err
	}
	return f
}
