package apply

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/network/ipvs"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// SupplyEndpointModes gives a project's services dnsrr and host ports if no node has IPVS, so that they work as under
// Compose. The leader does that when it receives a stack, so that all steps of a deploy decide alike.
//
// No report changes the mode of a deployed service, because that would restart it.
func (r *Request) SupplyEndpointModes(s *store.Snapshot) error {
	noIPVS := ipvs.MissingEverywhere(s)
	for _, service := range r.Services {
		spec := service.Spec
		if !leavesModeOpen(service) {
			continue
		}
		old, deployed := s.Services.Named(spec.Annotations.Name)
		wasDirect := old.GetSpec().GetEndpoint().GetMode() == api.EndpointSpec_DNSRR
		keepsDirect := wasDirect && (state.SuppliedDNSRR(old.Spec) || noIPVS)
		switch {
		case keepsDirect && noIPVS && replicasSharePort(spec):
			return lookup.ErrorOf(store.KindService, spec.Annotations.Name, model.Errorf(model.Precondition,
				"its replicas can share a published port only through IPVS, which no node has; keep one replica, remove the port, "+
					"or allow one replica on each node with mode: host"))
		case replicasSharePort(spec):
		case keepsDirect, !deployed && noIPVS:
			supplyDNSRR(spec)
		}
	}
	return nil
}

// leavesModeOpen reports whether a project's service has a virtual IP only because that is the default.
func leavesModeOpen(service *skep.StackService) bool {
	spec := service.Spec
	return state.IsProjectContainer(spec) && !service.EndpointModeSet && spec.GetEndpoint().GetMode() == api.EndpointSpec_VIP
}

// replicasSharePort reports whether several replicas would need the same host port.
func replicasSharePort(spec *api.ServiceSpec) bool {
	isFixedIngress := func(p *api.PortConfig) bool { return p.PublishMode == api.PortConfig_INGRESS && p.PublishedPort != 0 }
	return spec.GetReplicated().GetReplicas() > 1 && slices.ContainsFunc(spec.GetEndpoint().GetPorts(), isFixedIngress)
}

func supplyDNSRR(spec *api.ServiceSpec) {
	spec.Annotations.Labels[state.SuppliedDNSRRLabel] = "true"
	if spec.Endpoint == nil {
		spec.Endpoint = &api.EndpointSpec{}
	}
	spec.Endpoint.Mode = api.EndpointSpec_DNSRR
	for _, p := range spec.Endpoint.Ports {
		p.PublishMode = api.PortConfig_HOST
	}
}
