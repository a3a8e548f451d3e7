package convert

import (
	"cmp"
	"net/netip"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/api"
	"skep/model"
)

// SwarmScope is the scope of networks and events that belong to the swarm rather than an engine.
const SwarmScope = "swarm"

// Network returns the Docker form of a network, as /networks reports it.
func Network(n *api.Network) network.Network {
	spec := n.GetSpec()
	state, ipam := cmp.Or(n.GetDriverState(), spec.GetDriverConfig()), cmp.Or(n.GetIpam(), spec.GetIpam())
	subnets := append([]network.IPAMConfig{}, each(ipam.GetConfigs(), subnet)...) // never null
	return network.Network{
		Name:       spec.GetAnnotations().GetName(),
		ID:         n.GetId(),
		Created:    timestamp(n.GetMeta().GetCreatedAt()),
		Scope:      SwarmScope,
		Driver:     state.GetName(),
		EnableIPv4: true,
		EnableIPv6: spec.GetIpv6Enabled(),
		IPAM:       network.IPAM{Driver: ipam.GetDriver().GetName(), Options: ipam.GetDriver().GetOptions(), Config: subnets},
		Internal:   spec.GetInternal(),
		Attachable: spec.GetAttachable(),
		Ingress:    model.IsIngress(spec),
		ConfigFrom: network.ConfigReference{Network: spec.GetNetwork()},
		Options:    state.GetOptions(),
		Labels:     spec.GetAnnotations().GetLabels(),
	}
}

// TaskNetwork returns the Docker form of a network, as a task's attachment reports it.
func TaskNetwork(n *api.Network) swarm.Network {
	spec := n.GetSpec()
	out := swarm.Network{
		ID:   n.GetId(),
		Meta: meta(n.GetMeta()),
		Spec: swarm.NetworkSpec{
			Annotations:         annotations(spec.GetAnnotations()),
			DriverConfiguration: driver(spec.GetDriverConfig()),
			IPv6Enabled:         spec.GetIpv6Enabled(),
			Internal:            spec.GetInternal(),
			Attachable:          spec.GetAttachable(),
			Ingress:             model.IsIngress(spec),
			IPAMOptions:         ipamOptions(spec.GetIpam()),
			Scope:               SwarmScope,
		},
		DriverState: valueOr(driver(n.GetDriverState()), swarm.Driver{}),
		IPAMOptions: ipamOptions(n.GetIpam()),
	}
	if from := spec.GetNetwork(); from != "" {
		out.Spec.ConfigFrom = &network.ConfigReference{Network: from}
	}
	return out
}

// ParseNetworkSpec converts a request to create a swarm-scoped network.
func ParseNetworkSpec(r network.CreateRequest) (*api.NetworkSpec, error) {
	if !valueOr(r.EnableIPv4, true) {
		return nil, model.Errorf(model.Invalid, "IPv4 cannot be disabled in a swarm-scoped network")
	}
	out := &api.NetworkSpec{
		Annotations:  &api.Annotations{Name: r.Name, Labels: r.Labels},
		DriverConfig: &api.Driver{Name: r.Driver, Options: r.Options},
		Ipv6Enabled:  valueOr(r.EnableIPv6, false),
		Internal:     r.Internal,
		Attachable:   r.Attachable,
		Ingress:      r.Ingress,
	}
	if i := r.IPAM; i != nil {
		out.Ipam = &api.IPAMOptions{Driver: &api.Driver{Name: cmp.Or(i.Driver, "default"), Options: i.Options}, Configs: each(i.Config, parseSubnet)}
	}
	if r.ConfigFrom != nil && r.ConfigFrom.Network != "" {
		out.ConfigFrom = &api.NetworkSpec_Network{Network: r.ConfigFrom.Network}
	}
	return out, nil
}

func ipamOptions(o *api.IPAMOptions) *swarm.IPAMOptions {
	if o == nil {
		return nil
	}
	return &swarm.IPAMOptions{
		Driver: valueOr(driver(o.Driver), swarm.Driver{}),
		Configs: each(o.Configs, func(c *api.IPAMConfig) swarm.IPAMConfig {
			return swarm.IPAMConfig{Subnet: prefix(c.Subnet), Range: prefix(c.Range), Gateway: address(c.Gateway)}
		}),
	}
}

func subnet(c *api.IPAMConfig) network.IPAMConfig {
	out := network.IPAMConfig{Subnet: prefix(c.Subnet), IPRange: prefix(c.Range), Gateway: address(c.Gateway), AuxAddress: map[string]netip.Addr{}}
	for name, text := range c.Reserved {
		out.AuxAddress[name] = address(text)
	}
	return out
}

func parseSubnet(c network.IPAMConfig) *api.IPAMConfig {
	// Unlike String, AppendTo formats the zero value as "".
	out := &api.IPAMConfig{
		Subnet:   string(c.Subnet.AppendTo(nil)),
		Range:    string(c.IPRange.AppendTo(nil)),
		Gateway:  string(c.Gateway.AppendTo(nil)),
		Reserved: map[string]string{},
	}
	for name, addr := range c.AuxAddress {
		out.Reserved[name] = string(addr.AppendTo(nil))
	}
	return out
}

// prefix returns the zero value, which JSON omits, if text is empty or malformed.
func prefix(text string) netip.Prefix {
	p, _ := netip.ParsePrefix(text)
	return p
}

// address is like prefix for a single address.
func address(text string) netip.Addr {
	a, _ := netip.ParseAddr(text)
	return a
}
