package site

import (
	"slices"
	"strings"

	"skep/api"
	"skep/internal/service/stopdelay"
	"skep/store"
)

// This file finds the signs that something connects to a service by its name, and so bypasses its route.

// Networks returns the names of the networks on which a service is reached.
func Networks(s *store.Snapshot, svc *api.Service) []string { return networksOf(s, svc) }

// RoutedToVirtualIP reports whether Traefik dials a service's virtual IP, which leads to every task that has started.
func RoutedToVirtualIP(spec *api.ServiceSpec) bool {
	labels := settingsOf(spec.GetAnnotations().GetLabels())
	return labels.enables("swarm.lbswarm") || labels.enables("docker.lbswarm")
}

// Calls reports whether the environment, the command or a config of client has a host name that leads to svc on a network.
func Calls(s *store.Snapshot, client, svc *api.Service, network string) bool {
	return slices.ContainsFunc(namesOn(s, svc, network), func(name string) bool { return callsHost(s, client, name) })
}

// MayBypassRoute reports whether a Traefik may connect to svc on a network by other means than the route that Skep gives it.
func MayBypassRoute(s *store.Snapshot, traefik, svc *api.Service, network string) bool {
	if hasUnknownRoutes(s, traefik, svc) || Calls(s, traefik, svc, network) {
		return true
	}
	var values []string // a label of any service can name it, as in the address of a forwardAuth
	for other := range s.Services.All() {
		for _, value := range settingsOf(other.GetSpec().GetAnnotations().GetLabels()) {
			values = append(values, value)
		}
	}
	text := []byte(strings.Join(values, "\n"))
	return slices.ContainsFunc(namesOn(s, svc, network), func(name string) bool { return usesHost(text, name) })
}

// hasUnknownRoutes reports whether a Traefik may get a route to svc from a source that the store lacks.
func hasUnknownRoutes(s *store.Snapshot, traefik, svc *api.Service) bool {
	p := newProvider(s, traefik, nil, nil)
	if !p.optionsKnown {
		return true
	}
	for name, options := range p.options.sections("providers.") {
		known := false
		switch name {
		case "swarm", "providersthrottleduration":
			known = true
		case "file":
			known = options["directory"] == "" && p.fileConfig() != nil
		case "docker":
			known = !stopdelay.RoutedByTraefik(svc.GetSpec().GetTask().GetContainer().GetLabels())
		}
		if !known {
			return true
		}
	}
	return false
}

// namesOn returns the host names that lead to svc on a network.
func namesOn(s *store.Snapshot, svc *api.Service, network string) []string {
	holder := NetworkProvider(s, svc)
	names := []string{store.NameOf(holder)}
	for _, attachment := range holder.GetSpec().GetTask().GetNetworks() {
		if networkName(s, attachment) == network {
			names = append(names, attachment.GetAliases()...)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}
