package ownnames

import (
	"iter"
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// linksOf returns the links that a task needs on its local networks, such as "shop_db:db", sorted.
//
// An overlay knows the name of a service only while one of its tasks is healthy. Otherwise the engine tries the other
// networks of the client, where another project may have that name. On a network with a link for the name, it looks
// for the link's target instead.
func linksOf(t *api.Task, services iter.Seq[*api.ServiceSpec]) (links []string) {
	if len(state.LocalNetworksOf(t.GetSpec())) == 0 {
		return nil
	}
	stack := t.GetServiceAnnotations().GetLabels()[model.StackLabel]
	for other := range services {
		if other.GetAnnotations().GetLabels()[model.StackLabel] != stack {
			continue
		}
		service := other.GetAnnotations().GetName()
		for _, a := range t.GetNetworks() {
			for _, name := range namesOn(a.GetNetwork(), other) {
				if name != service && isPlainName(name) {
					links = append(links, state.Link(service, name))
				}
			}
		}
	}
	slices.Sort(links)
	return slices.Compact(links)
}
