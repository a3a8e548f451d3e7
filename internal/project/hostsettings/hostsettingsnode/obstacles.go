package hostsettingsnode

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/state"
)

// This file finds what would keep a container on local networks from working.

// takenAddresses returns the networks on which the task's static address is in use, each with the container that has it.
func takenAddresses(ctx context.Context, docker *client.Client, x *skep.ContainerExchange) ([]*skep.LocalNetwork, error) {
	settings, _ := state.ParseHostSettings(x.Settings) // the recreation refuses what is invalid
	if !slices.ContainsFunc(settings.Networks, state.LocalNetwork.IsExclusive) {
		return nil, nil
	}
	running, err := docker.ContainerList(ctx, client.ContainerListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the engine's containers: %w", err)
	}
	slot := strings.TrimSuffix(x.Name, x.TaskId)
	var taken []*skep.LocalNetwork
	for _, n := range settings.Networks {
		for _, c := range running.Items {
			if holdsAddress(c, n) && !strings.HasPrefix(nameOf(c), slot) { // an earlier task of the slot stops first
				taken = append(taken, &skep.LocalNetwork{Name: n.Name, Members: []*skep.LocalNetworkMember{{Name: nameOf(c)}}})
			}
		}
	}
	return taken, nil
}

// holdsAddress reports whether c has a static address of n. A task that declares the address too does not count,
// because a deploy may be passing it from one service to another.
func holdsAddress(c container.Summary, n state.LocalNetwork) bool {
	if len(c.Names) == 0 || c.NetworkSettings == nil || c.NetworkSettings.Networks[n.Name] == nil {
		return false
	}
	e := c.NetworkSettings.Networks[n.Name]
	var declared network.EndpointIPAMConfig
	if c.Labels[taskIDLabel] != "" && e.IPAMConfig != nil {
		declared = *e.IPAMConfig
	}
	return slices.ContainsFunc([]string{n.IPv4Address, n.IPv6Address}, func(text string) bool {
		address, err := netip.ParseAddr(text)
		has := address == e.IPAddress || address == e.GlobalIPv6Address
		return err == nil && has && address != declared.IPv4Address && address != declared.IPv6Address
	})
}

// nameOf returns the name of a container that has one. Its other names are those of links.
func nameOf(c container.Summary) string {
	return c.Names[0][strings.LastIndex(c.Names[0], "/")+1:]
}

// checkPortsOpen refuses a container whose ports the engine would leave closed in silence. It opens those of a container
// on overlays only while they have the default route, which a macvlan or an ipvlan takes from them.
func checkPortsOpen(ctx context.Context, docker *client.Client, h state.HostSettings, x *skep.ContainerExchange) error {
	if len(h.Ports) == 0 || len(h.Networks) == 0 || len(x.Endpoints) == 0 {
		return nil
	}
	networks, err := listNetworks(ctx, docker)
	if err != nil {
		return err
	}
	waysOut := slices.DeleteFunc(networks, func(n network.Summary) bool {
		return n.Internal || !slices.ContainsFunc(h.Networks, func(joined state.LocalNetwork) bool { return joined.Name == n.Name })
	})
	if len(waysOut) == 0 || slices.ContainsFunc(waysOut, func(n network.Summary) bool { return n.Driver == "bridge" }) {
		return nil
	}
	return refusal{fmt.Errorf("its ports would stay closed, because the %s network %s takes the default route from the overlay %s; "+
		"remove the ports and use its address on %[2]s, or add it to an external network from 'docker network create'",
		waysOut[0].Driver, waysOut[0].Name, x.Endpoints[0].NetworkName)}
}
