package samples

import (
	"context"
	"fmt"

	"skep/api"
	"skep/internal/state"
)

// List returns every object as a manager's API shows it, that is, without confidential values.
// The API cannot list extensions, so the caller names those that it has created.
func List(ctx context.Context, control api.ControlClient, extensionIDs ...string) (*api.StoreSnapshot, error) {
	clusters, err := control.ListClusters(ctx, &api.ListClustersRequest{})
	if err != nil {
		return nil, fmt.Errorf("list clusters: %w", err)
	}
	nodes, err := control.ListNodes(ctx, &api.ListNodesRequest{})
	if err != nil {
		return nil, fmt.Errorf("list nodes: %w", err)
	}
	services, err := control.ListServices(ctx, &api.ListServicesRequest{})
	if err != nil {
		return nil, fmt.Errorf("list services: %w", err)
	}
	tasks, err := control.ListTasks(ctx, &api.ListTasksRequest{})
	if err != nil {
		return nil, fmt.Errorf("list tasks: %w", err)
	}
	networks, err := control.ListNetworks(ctx, &api.ListNetworksRequest{})
	if err != nil {
		return nil, fmt.Errorf("list networks: %w", err)
	}
	secrets, err := control.ListSecrets(ctx, &api.ListSecretsRequest{})
	if err != nil {
		return nil, fmt.Errorf("list secrets: %w", err)
	}
	configs, err := control.ListConfigs(ctx, &api.ListConfigsRequest{})
	if err != nil {
		return nil, fmt.Errorf("list configs: %w", err)
	}
	volumes, err := control.ListVolumes(ctx, &api.ListVolumesRequest{})
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	resources, err := listResources(ctx, control)
	if err != nil {
		return nil, err
	}
	all := &api.StoreSnapshot{
		Clusters: clusters.Clusters, Nodes: nodes.Nodes, Services: services.Services, Tasks: tasks.Tasks,
		Networks: networks.Networks, Secrets: secrets.Secrets, Configs: configs.Configs, Volumes: volumes.Volumes,
		Resources: resources,
	}
	for _, id := range extensionIDs {
		found, err := control.GetExtension(ctx, &api.GetExtensionRequest{ExtensionId: id})
		if err != nil {
			return nil, fmt.Errorf("get extension %s: %w", id, err)
		}
		all.Extensions = append(all.Extensions, found.Extension)
	}
	return all, nil
}

// listResources asks for each of Skep's own kinds by name, because an unfiltered list leaves them out.
func listResources(ctx context.Context, control api.ControlClient) ([]*api.Resource, error) {
	kinds := []string{""}
	for _, kind := range state.Kinds() {
		kinds = append(kinds, kind.Name)
	}
	var all []*api.Resource
	listed := map[string]bool{}
	for _, kind := range kinds {
		found, err := control.ListResources(ctx, &api.ListResourcesRequest{Filters: &api.ListResourcesRequest_Filters{Kind: kind}})
		if err != nil {
			return nil, fmt.Errorf("list resources of kind %q: %w", kind, err)
		}
		for _, r := range found.Resources {
			if !listed[r.Id] {
				listed[r.Id] = true
				all = append(all, r)
			}
		}
	}
	return all, nil
}
