package deployserver

import (
	"net/netip"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/sites/site"
	"skep/internal/stack/apply"
	"skep/internal/stack/plan"
	"skep/model"
)

// checkSitePorts refuses to send the visitors of a working x-skep site to a port on which its tasks do not listen.
// Traefik would follow at once, because such a deploy starts no task that could be checked first.
func (b baseline) checkSitePorts(r *apply.Request, p *plan.Prediction) error {
	for _, spec := range r.Specs() {
		name := spec.Annotations.Name
		label := "traefik.http.services." + site.RouteName(name) + ".loadbalancer.server.port"
		port := spec.Annotations.Labels[label]
		old, _ := p.Before.Services.Named(name)
		if port == "" || port == old.GetSpec().GetAnnotations().GetLabels()[label] {
			continue
		}
		works := slices.ContainsFunc(b.working, func(st *skep.AwaitedSite) bool { return st.Service == name })
		getsNewTasks := slices.ContainsFunc(p.Plan.Changes, func(c *skep.StackChange) bool { return c.Name == name && len(c.Replaced) > 0 })
		if !works || getsNewTasks {
			continue
		}
		addresses := slices.Compact(slices.Sorted(slices.Values(b.listening[name])))
		if len(addresses) > 0 && !slices.ContainsFunc(addresses, func(a string) bool { return servesProxy(a, port) }) {
			return model.Errorf(model.Precondition, "nothing was changed: x-skep.port is %.10s, but service %s listens only on %.200s; "+
				"correct the port, or add --force-recreate if a new task will listen there", port, name, strings.Join(addresses, ", "))
		}
	}
	return nil
}

// servesProxy reports whether a listening socket accepts connections to a port from outside its container.
func servesProxy(socket, port string) bool {
	address, _ := netip.ParseAddrPort(socket)
	return strings.HasSuffix(socket, ":"+port) && !address.Addr().IsLoopback()
}
