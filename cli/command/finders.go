package command

import (
	"context"
	"slices"

	"skep/api"
	"skep/internal/state/pair"
)

// ServiceFinder finds services. For a name from a stack file, its error suggests the full names.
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

// NodeFinder finds nodes.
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

// NetworkFinder finds networks.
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

// SecretFinder finds secrets.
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

// ConfigFinder finds configs.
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
