package localengine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
)

// This file reports the names that containers outside the swarm have on the engine's bridges.

// endpointAliases holds the aliases of containers on their networks, by the ID of the endpoint.
type endpointAliases map[string][]string

// describeNeighbours returns the running containers on bridges that are no tasks. A list of containers has no aliases, so
// it inspects each container once. Those that a busy engine leaves out are tried again for the next listing.
func (d *Disk) describeNeighbours(ctx context.Context, running []container.Summary, bridges []string) (neighbours []*skep.NetworkNeighbour) {
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	known, current := *cmp.Or(d.aliases.Load(), new(endpointAliases)), endpointAliases{}
	for _, c := range running {
		if IsTask(c.Labels, c.Names...) || c.NetworkSettings == nil {
			continue
		}
		for network, e := range c.NetworkSettings.Networks {
			if e == nil || !slices.Contains(bridges, network) {
				continue
			}
			aliases, read := known[e.EndpointID]
			if !read {
				aliases, read = d.readAliases(ctx, c, network)
			}
			if read && e.EndpointID != "" { // a restarting container has no endpoint
				current[e.EndpointID] = aliases
			}
			neighbours = append(neighbours, &skep.NetworkNeighbour{
				Network: network, Container: nameOf(c), Project: fmt.Sprintf("%.200s", c.Labels[composeProjectLabel]), Aliases: aliases,
			})
		}
	}
	d.aliases.Store(&current)
	slices.SortFunc(neighbours, func(a, b *skep.NetworkNeighbour) int {
		return cmp.Or(strings.Compare(a.Network, b.Network), strings.Compare(a.Container, b.Container))
	})
	return neighbours
}

// readAliases leaves out the name and the short ID of the container.
func (d *Disk) readAliases(ctx context.Context, c container.Summary, network string) (aliases []string, read bool) {
	r, err := d.Engine.Docker(ctx).ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
	if err != nil || r.Container.NetworkSettings == nil || r.Container.NetworkSettings.Networks[network] == nil {
		return nil, false
	}
	e := r.Container.NetworkSettings.Networks[network]
	aliases = slices.DeleteFunc(slices.Concat(e.Aliases, e.DNSNames), func(name string) bool {
		return name == nameOf(c) || name == fmt.Sprintf("%.12s", c.ID)
	})
	slices.Sort(aliases)
	return slices.Compact(aliases), true
}
