package convert

import (
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	"skep/api"
)

var (
	resolutionModes = enum[api.EndpointSpec_ResolutionMode, swarm.ResolutionMode]{
		api.EndpointSpec_VIP:   swarm.ResolutionModeVIP,
		api.EndpointSpec_DNSRR: swarm.ResolutionModeDNSRR,
	}
	protocols = enum[api.PortConfig_Protocol, network.IPProtocol]{
		api.PortConfig_TCP:  network.TCP,
		api.PortConfig_UDP:  network.UDP,
		api.PortConfig_SCTP: network.SCTP,
	}
	publishModes = enum[api.PortConfig_PublishMode, swarm.PortConfigPublishMode]{
		api.PortConfig_INGRESS: swarm.PortConfigPublishModeIngress,
		api.PortConfig_HOST:    swarm.PortConfigPublishModeHost,
	}
)

func endpoint(e *api.Endpoint) swarm.Endpoint {
	return swarm.Endpoint{
		Spec:  valueOr(endpointSpec(e.GetSpec()), swarm.EndpointSpec{}),
		Ports: each(e.GetPorts(), port),
		VirtualIPs: each(e.GetVirtualIps(), func(v *api.Endpoint_VirtualIP) swarm.EndpointVirtualIP {
			return swarm.EndpointVirtualIP{NetworkID: v.GetNetworkId(), Addr: prefix(v.GetAddr())}
		}),
	}
}

func endpointSpec(e *api.EndpointSpec) *swarm.EndpointSpec {
	if e == nil {
		return nil
	}
	return &swarm.EndpointSpec{Mode: resolutionModes[e.Mode], Ports: each(e.Ports, port)}
}

func (p *parser) endpointSpec(e *swarm.EndpointSpec) *api.EndpointSpec {
	if e == nil {
		return nil
	}
	return &api.EndpointSpec{Mode: resolutionModes.parse(p, "resolution mode", e.Mode), Ports: each(e.Ports, p.port)}
}

func port(c *api.PortConfig) swarm.PortConfig {
	return swarm.PortConfig{
		Name:          c.Name,
		Protocol:      protocols[c.Protocol],
		TargetPort:    c.TargetPort,
		PublishedPort: c.PublishedPort,
		PublishMode:   publishModes[c.PublishMode],
	}
}

func (p *parser) port(c swarm.PortConfig) *api.PortConfig {
	return &api.PortConfig{
		Name:          c.Name,
		Protocol:      protocols.parse(p, "Protocol", c.Protocol),
		TargetPort:    c.TargetPort,
		PublishedPort: c.PublishedPort,
		PublishMode:   publishModes.parse(p, "PublishMode", c.PublishMode),
	}
}
