package site

import (
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/api/skep"
)

// ServingPorts names what a task has to listen on to answer, such as "port 80 or 443": every routed port, or else one
// of its published TCP ports. It returns "" if there is no such port.
func (svc Service) ServingPorts(t *api.Task) string {
	ports, conjunction := svc.awaitedRoutes(), " and "
	if len(ports) == 0 {
		ports, conjunction = targetPorts(t.GetEndpoint().GetPorts()), " or "
	}
	if len(ports) == 0 {
		return ""
	}
	var names []string
	for _, port := range slices.Compact(slices.Sorted(slices.Values(ports))) {
		names = append(names, strconv.Itoa(int(port)))
	}
	if len(names) > maxListed {
		names = append(names[:maxListed], "others")
	}
	return "port " + strings.Join(names, conjunction)
}

// CanAnswer reports whether a task listens as [Service.ServingPorts] says, on an address that requests reach.
func (svc Service) CanAnswer(t *api.Task, sockets *skep.TaskSockets, proxies []Proxy) bool {
	open := openPortsOf(t, parseSockets(sockets), proxies)
	if routes := svc.awaitedRoutes(); len(routes) > 0 {
		return !slices.ContainsFunc(routes, func(port uint32) bool { return !open.routed[port] })
	}
	return slices.ContainsFunc(targetPorts(t.GetEndpoint().GetPorts()), func(port uint32) bool { return open.published[port] })
}

// CanAnswerSome reports whether a task listens on at least one routed port.
func (svc Service) CanAnswerSome(t *api.Task, sockets *skep.TaskSockets, proxies []Proxy) bool {
	open := openPortsOf(t, parseSockets(sockets), proxies)
	return slices.ContainsFunc(svc.awaitedRoutes(), func(port uint32) bool { return open.routed[port] })
}

// awaitedRoutes returns the routed ports, or else those of the routers with a redirect, which often applies only to www.
func (svc Service) awaitedRoutes() []uint32 {
	if len(svc.RoutedPorts) > 0 || RunsTraefik(svc.GetSpec().GetTask()) {
		return svc.RoutedPorts
	}
	return svc.labels.portsOfRouters(func(settings) bool { return false })
}
