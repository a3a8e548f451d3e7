package inventorynode

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/engine/localengine"
)

// This file reports the names that containers outside the swarm have on the engine's bridges.

// endpointAliases holds the aliases of containers on their networks, by the ID of the endpoint.
type endpointAliases map[string][]string

// describeNeighbours returns the running containers on bridges that are no tasks. A list of containers has no aliases, so
// it inspects each container once. Those that a busy engine leaves out are tried again for the next listing.
func (r *Reporter) describeNeighbours(ctx context.Context, running []container.Summary, bridges []string) (neighbours []*skep.NetworkNeighbour) {
	ctx, cancel := context.WithTimeout(ctx, localengine.DetailTimeout)
	defer cancel()
	known, current := *cmp.Or(r.aliases.Load(), new(endpointAliases)), endpointAliases{}
	for _, c := range running {
		if localengine.IsTask(c.Labels, c.Names...) || c.NetworkSettings == nil {
			continue
		}
		for network, e := range c.NetworkSettings.Networks {
			if e == nil || !slices.Contains(bridges, network) {
				continue
			}
			aliases, read := known[e.EndpointID]
			if !read {
				aliases, read = r.readAliases(ctx, c, network)
			}
			if read && e.EndpointID != "" { // a restarting container has no endpoint
				current[e.EndpointID] = aliases
			}
			neighbours = append(neighbours, &skep.NetworkNeighbour{
				Network: network, Container: localengine.NameOf(c), Project: fmt.Sprintf("%.200s", c.Labels[localengine.ComposeProjectLabel]), Aliases: aliases,
			})
		}
	}
	r.aliases.Store(&current)
	slices.SortFunc(neighbours, func(a, b *skep.NetworkNeighbour) int {
		return cmp.Or(strings.Compare(a.Network, b.Network), strings.Compare(a.Container, b.Container))
	})
	return neighbours
}

// readAliases leaves out the name and the short ID of the container.
func (r *Reporter) readAliases(ctx context.Context, c container.Summary, network string) (aliases []string, read bool) {
	inspected, err := r.Engine.Docker(ctx).ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
	if err != nil || inspected.Container.NetworkSettings == nil || inspected.Container.NetworkSettings.Networks[network] == nil {
		return nil, false
	}
	e := inspected.Container.NetworkSettings.Networks[network]
	aliases = slices.DeleteFunc(slices.Concat(e.Aliases, e.DNSNames), func(name string) bool {
		return name == localengine.NameOf(c) || name == fmt.Sprintf("%.12s", c.ID)
	})
	slices.Sort(aliases)
	return slices.Compact(aliases), true
}
