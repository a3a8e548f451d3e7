package sitehold

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/internal/service/stopdelay"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// OtherWaysIn returns a clause for each way past a hold to the named services, which run while a version is judged.
// They may reach each other. docs/reference/traffic.md states the rules for users.
func OtherWaysIn(s *store.Snapshot, stack, id string, running []string) []string {
	if !InEffect(s, stack, id) {
		return []string{"its visitors were not held"}
	}
	return waysIn(s, running, nil, func(svc *api.Service) bool { return Confirmed(s, svc) })
}

// LastingWaysIn is [OtherWaysIn] before a hold. It assumes that the proxies will apply that, and that some services will be stopped.
func LastingWaysIn(s *store.Snapshot, running, stopped []string) []string {
	return waysIn(s, running, stopped, func(*api.Service) bool { return true })
}

func waysIn(s *store.Snapshot, running, stopped []string, isHeld func(*api.Service) bool) (ways []string) {
	for _, name := range running {
		svc, exists := s.Services.Named(name)
		if !exists {
			continue
		}
		if way := ownWayIn(s, svc, isHeld(svc)); way != "" {
			ways = append(ways, "service "+name+" "+way)
		}
		for _, client := range clientsOf(s, svc, slices.Concat(running, stopped)) {
			ways = append(ways, fmt.Sprintf("%s can reach service %s", client, name))
		}
	}
	slices.Sort(ways)
	return slices.Compact(ways)
}

// ownWayIn returns what opens a service by itself, or "". The first row that matches decides.
func ownWayIn(s *store.Snapshot, svc *api.Service, isHeld bool) string {
	spec, holder := svc.GetSpec(), site.NetworkProvider(s, svc).GetSpec()
	routed := stopdelay.RoutedByTraefik(spec.GetAnnotations().GetLabels())
	switch {
	case publishesPort(holder):
		return "publishes a port"
	case slices.Contains(site.Networks(s, svc), state.HostNetwork):
		return "uses the host's network"
	case len(state.LocalNetworksOf(holder.GetTask())) > 0: // the swarm does not know who else is on it
		return "is on a local network"
	case state.Scheduled(spec) && !state.StackStopped(spec):
		return "runs on a schedule"
	case site.RoutedToVirtualIP(spec): // a request from before the hold keeps that address
		return "has Traefik's label lbswarm"
	case routed && !isHeld:
		return "has a route that its proxy is not known to hold"
	}
	return ""
}

func publishesPort(spec *api.ServiceSpec) bool {
	onLoopback := spec.GetTask().GetContainer().GetLabels()[state.LoopbackPortsLabel] != ""
	return onLoopback || len(spec.GetEndpoint().GetPorts())+len(state.HostSettingsOf(spec.GetTask()).Ports) > 0
}

// clientsOf names the containers and the services besides harmless that may connect to svc.
func clientsOf(s *store.Snapshot, svc *api.Service, harmless []string) (clients []string) {
	for _, network := range site.Networks(s, svc) {
		if hasAttachedContainer(s, network) {
			clients = append(clients, "a container on the network "+network)
		}
		for other := range s.Services.All() {
			name := store.NameOf(other)
			isNeighbour := !slices.Contains(harmless, name) && slices.Contains(site.Networks(s, other), network)
			if isNeighbour && mayRun(s, other) && mayConnect(s, other, svc, network) {
				clients = append(clients, "service "+name)
			}
		}
	}
	return clients
}

// mayConnect reports whether a service on a network of svc counts as its client. On a proxy's network, that would be true
// of every other site. So a site of another stack counts there only if its settings name svc.
func mayConnect(s *store.Snapshot, other, svc *api.Service, network string) bool {
	proxies := site.Proxies(s)
	if slices.ContainsFunc(proxies, func(p site.Proxy) bool { return p.GetId() == other.GetId() }) {
		return site.MayBypassRoute(s, other, svc, network)
	}
	hasProxy := slices.ContainsFunc(proxies, func(p site.Proxy) bool { return slices.Contains(site.Networks(s, p.Service), network) })
	unrelatedSites := isSite(other) && isSite(svc) && stackOf(other) != stackOf(svc)
	if hasProxy && unrelatedSites {
		return site.Calls(s, other, svc, network)
	}
	return true
}

func isSite(svc *api.Service) bool {
	spec := svc.GetSpec()
	return stopdelay.RoutedByTraefik(spec.GetAnnotations().GetLabels()) && !site.RunsTraefik(spec.GetTask())
}

func stackOf(svc *api.Service) string {
	return svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel]
}

// mayRun reports whether a service has a task that has not ended, or can get one by itself.
func mayRun(s *store.Snapshot, svc *api.Service) bool {
	for t := range s.TasksOf(svc.GetId()) {
		if model.HoldsResources(t.GetStatus().GetState()) {
			return true
		}
	}
	if (site.Service{Service: svc}).Stopped() {
		return false
	}
	return state.Scheduled(svc.GetSpec()) || !model.Job(svc.GetSpec())
}

// hasAttachedContainer reports whether a container outside the swarm has joined a network.
func hasAttachedContainer(s *store.Snapshot, network string) bool {
	n, exists := s.Networks.Named(network)
	if !exists {
		return false
	}
	joins := func(a *api.NetworkAttachmentConfig) bool { return a.GetTarget() == n.GetId() }
	for t := range s.Tasks.All() {
		standalone := t.GetSpec().GetAttachment() != nil && state.AttachedFor(t) == ""
		if standalone && !model.Terminal(t.GetStatus().GetState()) && slices.ContainsFunc(t.GetSpec().GetNetworks(), joins) {
			return true
		}
	}
	return false
}
