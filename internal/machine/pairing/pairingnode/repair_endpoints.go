package pairingnode

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"skep/internal/engine/localengine"
	"skep/internal/sys/escape"
)

// SavedEndpoint is the connection of a container to a local network.
type SavedEndpoint struct {
	ContainerID string `json:"container_id"`
	Container   string `json:"container"`
	Network     string `json:"network"`
	// Address is the IPv4 address that it had, if any.
	Address netip.Addr `json:"address,omitzero"`
	// Settings are those that its user has chosen.
	Settings network.EndpointSettings `json:"settings"`
}

// attachableEndpoints returns the endpoints that the engine deletes when it leaves its swarm, in the order in which
// to restore them. It includes stopped containers, because one may start meanwhile.
func attachableEndpoints(ctx context.Context, e *localengine.Engine) (endpoints []SavedEndpoint, _ error) {
	docker := e.Docker(ctx)
	listed, err := docker.NetworkList(ctx, client.NetworkListOptions{})
	if err != nil {
		return nil, err
	}
	attachable := slices.DeleteFunc(listed.Items, func(n network.Summary) bool { return !n.Attachable || n.Scope != "local" })
	containers, err := docker.ContainerList(ctx, client.ContainerListOptions{All: true})
	if err != nil {
		return nil, err
	}
	for _, c := range containers.Items {
		if localengine.IsTask(c.Labels, c.Names...) || !localengine.IsOnAny(c, attachable) {
			continue
		}
		current, err := endpointsOf(ctx, e, c.ID) // a listing lacks the aliases
		if err != nil && !errdefs.IsNotFound(err) {
			return nil, err
		}
		for _, n := range attachable {
			if s := current[n.Name]; s != nil {
				endpoints = append(endpoints, SavedEndpoint{
					ContainerID: c.ID, Container: localengine.NameOf(c), Network: n.Name, Address: s.IPAddress, Settings: chosenSettings(s),
				})
			}
		}
	}
	slices.SortStableFunc(endpoints, byRestoreOrder)
	return endpoints, nil
}

func endpointsOf(ctx context.Context, e *localengine.Engine, containerID string) (map[string]*network.EndpointSettings, error) {
	r, err := e.Docker(ctx).ContainerInspect(ctx, containerID, client.ContainerInspectOptions{})
	if err != nil || r.Container.NetworkSettings == nil {
		return nil, err
	}
	return r.Container.NetworkSettings.Networks, nil
}

// chosenSettings leaves out the addresses that the engine has assigned. Asking for one would fix it for good, and the
// container would fail to start after a boot at which another one gets it first.
func chosenSettings(s *network.EndpointSettings) network.EndpointSettings {
	chosen := network.EndpointSettings{
		IPAMConfig: s.IPAMConfig, Links: s.Links, Aliases: s.Aliases, DriverOpts: s.DriverOpts, GwPriority: s.GwPriority,
	}
	// An engine does not say whether a user has chosen a MAC address. A random one can stay, but one that the engine
	// has derived from the IP address belongs to the next container with that address.
	derived := append([]byte{0x02, 0x42}, s.IPAddress.AsSlice()...)
	if !bytes.Equal(s.MacAddress, derived) {
		chosen.MacAddress = s.MacAddress
	}
	return chosen
}

// byRestoreOrder puts fixed addresses first, so that no other container takes them. An engine assigns the lowest free
// address, so the others get theirs back unless a lower one was unused.
func byRestoreOrder(a, b SavedEndpoint) int {
	switch {
	case a.hasFixedAddress() == b.hasFixedAddress():
		return a.Address.Compare(b.Address)
	case a.hasFixedAddress():
		return -1
	default:
		return 1
	}
}

func (s SavedEndpoint) hasFixedAddress() bool {
	fixed := s.Settings.IPAMConfig
	return fixed != nil && (fixed.IPv4Address.IsValid() || fixed.IPv6Address.IsValid())
}

// restoreEndpoints returns those that it has failed to restore, and what the operator has to do.
func restoreEndpoints(ctx context.Context, e *localengine.Engine, endpoints []SavedEndpoint) (failed []SavedEndpoint, advice []string) {
	var readdressed []string
	var address netip.Addr
	var err error
	for _, s := range endpoints {
		engineHangs := errors.Is(err, context.DeadlineExceeded)
		if !engineHangs {
			address, err = restoreEndpoint(ctx, e, s)
		}
		switch {
		case errdefs.IsNotFound(err): // the container or the network was removed
		case err != nil:
			failed = append(failed, s)
			advice = append(advice, fmt.Sprintf("container %s has lost network %s; run '%s': %v", s.Container, s.Network, s.connectCommand(), err))
		case address.IsValid() && s.Address.IsValid() && address != s.Address:
			readdressed = append(readdressed, s.Container+" ("+s.Network+")")
		}
	}
	if len(readdressed) > 0 {
		advice = append(advice, "these containers have a new address, so reload any nginx in front of them: "+strings.Join(readdressed, ", "))
	}
	return failed, advice
}

// restoreEndpoint connects the container unless it is connected, and returns its address if it runs.
func restoreEndpoint(ctx context.Context, e *localengine.Engine, s SavedEndpoint) (netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, repairStepTimeout)
	defer cancel()
	current, err := endpointsOf(ctx, e, s.ContainerID)
	if err != nil {
		return netip.Addr{}, err
	}
	if current[s.Network] == nil {
		options := client.NetworkConnectOptions{Container: s.ContainerID, EndpointConfig: &s.Settings}
		if _, err := e.Docker(ctx).NetworkConnect(ctx, s.Network, options); err != nil {
			return netip.Addr{}, err
		}
		current, _ = endpointsOf(ctx, e, s.ContainerID) // the address only serves the advice
	}
	if endpoint := current[s.Network]; endpoint != nil {
		return endpoint.IPAddress, nil
	}
	return netip.Addr{}, nil
}

func (s SavedEndpoint) connectCommand() string {
	words := []string{"docker network connect"}
	for _, alias := range s.Settings.Aliases {
		words = append(words, "--alias", escape.Argument(alias))
	}
	if fixed := s.Settings.IPAMConfig; fixed != nil && fixed.IPv4Address.IsValid() {
		words = append(words, "--ip", fixed.IPv4Address.String())
	}
	if fixed := s.Settings.IPAMConfig; fixed != nil && fixed.IPv6Address.IsValid() {
		words = append(words, "--ip6", fixed.IPv6Address.String())
	}
	return strings.Join(append(words, escape.Argument(s.Network), s.Container), " ")
}
