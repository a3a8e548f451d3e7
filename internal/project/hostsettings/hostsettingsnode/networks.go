package hostsettingsnode

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"github.com/moby/moby/client/pkg/versions"

	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
)

// This file describes, creates and removes the engine's local networks.

const taskIDLabel = "com.docker.swarm.task.id"

// endpoint connects a container to the network with the given name.
type endpoint struct {
	network  string
	settings *network.EndpointSettings
}

// endpointsOf returns the endpoints of a container. The local networks come first, because an engine before Docker 25
// gives a MAC address only to the first.
func endpointsOf(h state.HostSettings, x *skep.ContainerExchange) (endpoints []endpoint) {
	for _, n := range h.Networks {
		settings := &network.EndpointSettings{Aliases: n.Aliases, DriverOpts: n.DriverOptions, GwPriority: n.GatewayPriority}
		if container.NetworkMode(n.Name).IsUserDefined() { // the default bridge has no names
			settings.Links = x.Links
		}
		v4, _ := netip.ParseAddr(n.IPv4Address) // each of the three may be empty
		v6, _ := netip.ParseAddr(n.IPv6Address)
		mac, _ := net.ParseMAC(n.MACAddress)
		if v4.IsValid() || v6.IsValid() {
			settings.IPAMConfig = &network.EndpointIPAMConfig{IPv4Address: v4, IPv6Address: v6}
		}
		settings.MacAddress = network.HardwareAddr(mac)
		added := endpoint{network: n.Name, settings: settings}
		if mac != nil {
			endpoints = slices.Insert(endpoints, 0, added)
		} else {
			endpoints = append(endpoints, added)
		}
	}
	for _, e := range x.Endpoints {
		endpoints = append(endpoints, endpoint{network: e.NetworkName, settings: endpointSettings(e)})
	}
	return endpoints
}

// setLegacyMAC gives an engine before Docker 25 the MAC address where it expects it.
func setLegacyMAC(config object, endpoints []endpoint, apiVersion string) error {
	if !versions.LessThan(apiVersion, "1.44") {
		return nil
	}
	for i, e := range endpoints {
		if len(e.settings.MacAddress) == 0 {
			continue
		}
		if i > 0 {
			return errors.New("a mac_address on several networks needs Docker 25 or later")
		}
		config["MacAddress"] = e.settings.MacAddress.String()
	}
	return nil
}

// isLocal reports whether n exists only on this engine, and a service can join it.
func isLocal(n network.Summary) bool {
	return state.IsLocalDriver(n.Driver) && n.Scope == "local" && !n.ConfigOnly && n.Name != "docker_gwbridge"
}

func listNetworks(ctx context.Context, docker *client.Client) ([]network.Summary, error) {
	listed, err := docker.NetworkList(ctx, client.NetworkListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the engine's networks: %w", err)
	}
	return listed.Items, nil
}

// createNetworks creates the declared networks that the engine lacks.
func (n *Node) createNetworks(ctx context.Context, docker *client.Client, wanted []state.LocalNetwork) error {
	if len(wanted) == 0 {
		return nil
	}
	n.changingNetworks.Lock()
	defer n.changingNetworks.Unlock()
	existing, err := listNetworks(ctx, docker)
	if err != nil {
		return err
	}
	for _, w := range wanted {
		i := slices.IndexFunc(existing, func(e network.Summary) bool { return e.Name == w.Name })
		if i >= 0 && !isLocal(existing[i]) {
			return refusal{fmt.Errorf("network %s is no longer a local network of its node: deploy the project again", w.Name)}
		}
		if i >= 0 {
			continue
		}
		if w.Definition == nil {
			return fmt.Errorf("network %s is missing", w.Name)
		}
		_, err := docker.NetworkCreate(ctx, w.Name, createOptions(w.Definition))
		if err == nil {
			continue
		}
		err = fmt.Errorf("create network %s: %w", w.Name, err)
		if errdefs.IsInvalidArgument(err) || errdefs.IsPermissionDenied(err) || errdefs.IsInternal(err) || errdefs.IsNotFound(err) {
			return refusal{err}
		}
		return err
	}
	return nil
}

func createOptions(d *state.NetworkDefinition) client.NetworkCreateOptions {
	ipam := &network.IPAM{Driver: d.IPAM.Driver, Options: d.IPAM.Options}
	for _, p := range d.IPAM.Pools {
		ipam.Config = append(ipam.Config, network.IPAMConfig{Subnet: p.Subnet, IPRange: p.Range, Gateway: p.Gateway, AuxAddress: p.Auxiliary})
	}
	return client.NetworkCreateOptions{
		Driver: d.Driver, Options: d.DriverOptions, IPAM: ipam, Labels: d.Labels,
		Internal: d.Internal, Attachable: d.Attachable, EnableIPv4: d.EnableIPv4, EnableIPv6: d.EnableIPv6,
	}
}

// describeNetworks returns the selected local networks, with the containers on them that are no tasks.
func describeNetworks(ctx context.Context, docker *client.Client, selects func(network.Summary) bool) ([]*skep.LocalNetwork, error) {
	networks, err := listNetworks(ctx, docker)
	networks = slices.DeleteFunc(networks, func(n network.Summary) bool { return !isLocal(n) || !selects(n) })
	if len(networks) == 0 {
		return nil, err
	}
	containers, err := docker.ContainerList(ctx, client.ContainerListOptions{All: true})
	if err != nil {
		return nil, fmt.Errorf("list the engine's containers: %w", err)
	}
	var described []*skep.LocalNetwork
	for _, n := range networks {
		d := &skep.LocalNetwork{Name: n.Name, Driver: n.Driver}
		for _, pool := range n.IPAM.Config {
			d.Subnets = append(d.Subnets, pool.Subnet.String())
		}
		for _, c := range containers.Items {
			if c.Labels[taskIDLabel] != "" || c.NetworkSettings == nil || len(c.Names) == 0 {
				continue
			}
			if n.Name == state.DefaultBridge && !isActive(c) { // every "docker run" without --rm leaves one there
				continue
			}
			if endpoints := c.NetworkSettings.Networks; endpoints[n.Name] != nil || endpoints[n.ID] != nil {
				d.Members = append(d.Members, &skep.LocalNetworkMember{Name: nameOf(c), Project: c.Labels[state.ComposeProjectLabel]})
			}
		}
		described = append(described, d)
	}
	return described, nil
}

func isActive(c container.Summary) bool {
	return c.State == container.StateRunning || c.State == container.StateRestarting || c.State == container.StatePaused
}

// surveyNetworks describes those of the named networks that the engine has.
func surveyNetworks(ctx context.Context, docker *client.Client, names []string) ([]*skep.LocalNetwork, error) {
	described, err := describeNetworks(ctx, docker, func(n network.Summary) bool { return slices.Contains(names, n.Name) })
	if err != nil {
		return nil, err
	}
	for _, n := range described {
		if n.Name != state.DefaultBridge {
			continue
		}
		if n.FreeSubnets, err = freeSubnets(ctx, docker); err != nil {
			return nil, err
		}
	}
	if !slices.Contains(names, state.HostNetwork) {
		return described, nil
	}
	host, err := describeHostNetwork(ctx, docker)
	return append(described, host), err
}

// removeNetworks removes the networks that swarmd has created for a stack. A stopped container also keeps its network,
// because it could not start without it.
func (n *Node) removeNetworks(ctx context.Context, docker *client.Client, r *skep.NetworkRemoval) (*skep.NodeHostReply, error) {
	n.changingNetworks.Lock()
	defer n.changingNetworks.Unlock()
	created, err := describeNetworks(ctx, docker, func(n network.Summary) bool { return n.Labels[model.StackLabel] == r.Stack })
	if err != nil {
		return nil, err
	}
	reply := &skep.NodeHostReply{}
	for _, c := range created {
		if len(c.Members) > 0 || slices.Contains(r.UsedByServices, c.Name) {
			reply.Networks = append(reply.Networks, c)
			continue
		}
		_, err := docker.NetworkRemove(ctx, c.Name, client.NetworkRemoveOptions{})
		taskStillRuns := errdefs.IsPermissionDenied(err) || errdefs.IsConflict(err)
		switch {
		case taskStillRuns:
			reply.Networks = append(reply.Networks, c)
		case ignoreNotFound(err) != nil:
			return nil, fmt.Errorf("remove network %s: %w", c.Name, err)
		default:
			reply.RemovedNetworks = append(reply.RemovedNetworks, c)
		}
	}
	return reply, nil
}
