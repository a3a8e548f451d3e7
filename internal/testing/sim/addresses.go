package sim

import (
	"skep/api"
	"skep/store"
)

// checkAddresses checks that no address or ingress port has two owners.
func (w *world) checkAddresses() {
	holder := map[string]string{}
	take := func(resource, owner string) {
		if other, ok := holder[resource]; ok {
			w.fail("%s and %s both have %s", other, owner, resource)
		}
		holder[resource] = owner
	}
	s := w.Store.Read()
	for t := range s.Tasks.All() {
		if !ended(t) {
			takeAddresses(t, t.GetNetworks(), take)
		}
	}
	for n := range s.Nodes.All() {
		takeAddresses(n, n.GetAttachments(), take)
	}
	for svc := range s.Services.All() {
		for _, ip := range svc.GetEndpoint().GetVirtualIps() {
			take(ip.GetAddr()+" on "+ip.GetNetworkId(), svc.GetId())
		}
		for _, p := range svc.GetEndpoint().GetPorts() {
			if p.GetPublishMode() == api.PortConfig_INGRESS {
				take("port "+p.String(), svc.GetId())
			}
		}
	}
	w.checkIngress(holder)
}

func takeAddresses(o store.Object, attachments []*api.NetworkAttachment, take func(resource, owner string)) {
	for _, at := range attachments {
		for _, a := range at.GetAddresses() {
			take(a+" on "+at.GetNetwork().GetId(), o.GetId())
		}
	}
}
