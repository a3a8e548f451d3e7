package site

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// Traefik applies a poll at some later time, so its next poll proves nothing. A marker is a router that arrives in the
// same poll as a new route. Once it answers, the route is in use.

// markerPriority outranks the routers of users, and fits the integers of a Traefik for 32 bits.
const markerPriority = "2000000000"

// WaitingMarker returns the host that marks the waiting route, which old needs before it stops. It is never the site's
// host, because two routers of one host lose their TLS options if those differ.
func WaitingMarker(old *api.Task) string { return "waiting-" + old.GetId() + ".skep.invalid" }

// SwitchMarker returns the host that marks the single switch to next.
func SwitchMarker(next *api.Task) string {
	return fmt.Sprintf("switch-%s-%d.skep.invalid", next.GetId(), SwitchedAt(next).Unix())
}

// SwitchedAt returns since when next has had the visitors, which it loses while its node is down.
func SwitchedAt(next *api.Task) time.Time {
	return slices.MaxFunc([]time.Time{model.StateChangedAt(next), state.ReconnectedAt(next)}, time.Time.Compare)
}

// SwitchCheck returns the check of the single switch to next, which may be nil.
func SwitchCheck(next *api.Task) state.RouteCheck {
	check := state.RouteCheckOf(next)
	if check.State == "" {
		return check // the usual case, for which the marker need not be formatted
	}
	return check.For(SwitchMarker(next))
}

// Marker is the router that marks a change of a site's route.
type Marker struct {
	Host string
	// Task stores the check.
	Task *api.Task
	// Proxies has an entry for each proxy task that can be asked. Unasked is set if there is another.
	Proxies []Proxy
	Unasked bool

	// id names its router.
	id   string
	site Site
	// router has the options that decide where the marker listens.
	router settings
}

// NewMarker returns the marker with a host for a change of svc, or nil if the stop delay applies to that service.
func NewMarker(s *store.Snapshot, stored *api.Service, host string, t *api.Task) *Marker {
	spec := stored.GetSpec()
	if _, labelled := state.StopDelay(spec); labelled || !model.Updating(stored) {
		return nil
	}
	if !state.IsProjectSingleton(spec) {
		return nil
	}
	pollsTooRarely := ProxyLag(s) > verdict.RouteLimit
	if pollsTooRarely {
		return nil
	}
	svc, checked := ServiceOf(s, stored)
	if !checked || len(svc.Sites) == 0 || ReachedLocally(s, stored) {
		return nil
	}
	m, all := &Marker{Host: host, Task: t, id: t.GetId(), site: svc.Sites[0], router: markerRouter(svc.Sites[0])}, Proxies(s)
	if slices.ContainsFunc(all, m.mayDelayTCP) {
		return nil
	}
	m.Proxies = slices.DeleteFunc(EachTask(svc.Proxies(s, all)), func(p Proxy) bool { return p.Task == nil })
	if len(m.Proxies) == 0 {
		return nil
	}
	m.Unasked = hasUnknownProxyTask(s, EachTask(all))
	return m
}

// markerRouter returns options with which every proxy that serves st also has the marker. A proxy drops a router if it
// has none of its entry points, and may still serve the site through another router.
func markerRouter(st Site) settings {
	var names []string
	for _, router := range st.routers {
		if router["entrypoints"] == "" {
			return router // every proxy has default entry points
		}
		names = append(names, router.list("entrypoints")...)
	}
	slices.Sort(names)
	return settings{"entrypoints": strings.Join(slices.Compact(names), ",")}
}

// hasUnknownProxyTask reports whether a Traefik runs that is not among those known, as on a node that is not paired.
func hasUnknownProxyTask(s *store.Snapshot, known []Proxy) bool {
	for _, t := range traefikTasks(s) {
		if !slices.ContainsFunc(known, func(p Proxy) bool { return p.Task.GetId() == t.GetId() }) {
			return true
		}
	}
	return false
}

// mayDelayTCP reports whether the marker could bring TLS to an entry point of another protocol. Traefik would then wait
// for each client to speak first, which those of SMTP or MySQL never do.
func (m *Marker) mayDelayTCP(p Proxy) bool {
	entries := p.portsOf(m.router)
	if m.router["entrypoints"] != "" || m.router.enables("tls") || len(entries) == 1 {
		return false
	}
	return slices.ContainsFunc(entries, func(e *skep.EntryPoint) bool { return !e.Tls && e.Port != httpPort })
}

// Labels returns the labels that add the marker to its service. They pass any constraints that the service passes.
func (m *Marker) Labels() map[string]string {
	return m.RouterLabels("skep-marker-"+m.id, "Host(`"+m.Host+"`)")
}

// RouterLabels returns the labels of a router that listens where the marker does, and leads to no task.
func (m *Marker) RouterLabels(name, rule string) map[string]string {
	router := "traefik.http.routers." + name + "."
	labels := map[string]string{
		router + "rule":     rule,
		router + "priority": markerPriority,
		router + "service":  "noop@internal",
		// With TLS settings of its own, it inherits no certificate resolver, and no redirect of a plain port outranks it.
		router + "tls": "true",
	}
	if entryPoints := m.router["entrypoints"]; entryPoints != "" {
		labels[router+"entrypoints"] = entryPoints
	}
	return labels
}

// Request returns the request for the marker. Traefik accepts TLS on every entry point.
func (m *Marker) Request(p Proxy) *skep.SiteRequest {
	entries := p.portsOf(m.router)
	first := slices.MinFunc(entries, func(a, b *skep.EntryPoint) int { return cmp.Compare(a.Port, b.Port) })
	return &skep.SiteRequest{Host: m.Host, Path: "/", EntryPoints: []*skep.EntryPoint{{Port: first.Port, Tls: true}}}
}

// UnknownHostRequest returns the request for the marker, but with a host that only a catch-all router matches.
func (m *Marker) UnknownHostRequest(p Proxy) *skep.SiteRequest {
	request := m.Request(p)
	request.Host = "unknown.skep.invalid"
	return request
}

// SiteRequest returns a request that shows whether a proxy serves the site at all.
func (m *Marker) SiteRequest(p Proxy) *skep.SiteRequest { return p.Request(m.site) }
