package site

import (
	"net/netip"
	"slices"

	"skep/api"
	"skep/api/skep"
)

// BindsHostName reports whether it is chance that decides if a proxy reaches a task. A program that binds to its host
// name, as Next.js does, gets the address of one of its networks, which the engine chooses at each start.
func (svc Service) BindsHostName(t *api.Task, sockets *skep.TaskSockets, proxies []Proxy) bool {
	reached := 0
	for _, attachment := range t.GetNetworks() {
		if mayBeOn(proxies, attachment.GetNetwork()) {
			reached++
		}
	}
	if reached == 0 || reached == len(t.GetNetworks()) {
		return false
	}
	return slices.ContainsFunc(svc.awaitedRoutes(), func(port uint32) bool {
		bound := slices.DeleteFunc(parseSockets(sockets), func(socket netip.AddrPort) bool {
			return uint32(socket.Port()) != port || socket.Addr().IsLoopback()
		})
		return len(bound) == 1 && networkWith(t, bound[0].Addr()) != nil
	})
}
