package site

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/store"
)

// LoopbackHost is the host under which a proxy requests its own routers.
const LoopbackHost = "127.0.0.1"

// HoldMarker returns the marker of a held route, or nil if svc cannot have one. It has no Task, and perhaps no Proxies.
func HoldMarker(s *store.Snapshot, svc *api.Service, hold *skep.SiteHold) *Marker {
	sites := SitesOf(svc.GetSpec())
	if len(sites) == 0 || ReachedLocally(s, svc) {
		return nil
	}
	host := fmt.Sprintf("hold-%s-%d.skep.invalid", svc.GetId(), hold.GetBeganAt().AsTime().UnixNano())
	m := &Marker{Host: host, id: svc.GetId(), site: sites[0], router: markerRouter(sites[0])}
	all := Proxies(s)
	if slices.ContainsFunc(all, m.mayDelayTCP) {
		return nil
	}
	proxies := Service{Service: svc}.Proxies(s, all)
	m.Proxies = slices.DeleteFunc(EachTask(proxies), func(p Proxy) bool { return p.Task == nil })
	m.Unasked = slices.ContainsFunc(proxies, func(p Proxy) bool { return m.lacksTaskOf(s, p) })
	return m
}

// lacksTaskOf reports whether a task of a proxy may serve visitors, and cannot be asked. Its node may only be cut off.
func (m *Marker) lacksTaskOf(s *store.Snapshot, proxy Proxy) bool {
	for t := range s.TasksOf(proxy.GetId()) {
		status := t.GetStatus().GetState()
		mayServe := status >= api.TaskState_STARTING && !model.Terminal(status)
		if mayServe && !slices.ContainsFunc(m.Proxies, func(p Proxy) bool { return p.Task.GetId() == t.GetId() }) {
			return true
		}
	}
	return false
}

// LoopbackPort returns the port on which each proxy of svc has the marker's entry point, and false if they differ.
func (m *Marker) LoopbackPort(s *store.Snapshot, svc *api.Service) (uint32, bool) {
	var ports []uint32
	for _, p := range EachTask(Service{Service: svc}.Proxies(s, Proxies(s))) {
		ports = append(ports, m.Request(p).EntryPoints[0].Port)
	}
	if len(slices.Compact(ports)) != 1 {
		return 0, false
	}
	return ports[0], true
}

// LoopbackRequest returns a request for [LoopbackHost] that only a catch-all router matches.
func (m *Marker) LoopbackRequest(p Proxy) *skep.SiteRequest {
	request := m.Request(p)
	request.Host = LoopbackHost
	return request
}
