package site

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"skep/api"
)

// This file decides which routers the visitors of a tunnel reach. The tunnel's routers are never stored: Traefik gets them
// with each poll, so they follow every change of the proxy.

const (
	// tunnelSuffix follows the name of a router in that of its copy. No service has a plus in its name.
	tunnelSuffix = "+tunnel"
	// noEntryPoint makes Traefik drop a router.
	noEntryPoint = "skep-none"
	// noClient is a matcher that accepts no request.
	noClient = "ClientIP(`0.0.0.0`)"
)

var clientMatcher = regexp.MustCompile(`(?i)\bClientIP\s*\([^)]*\)`)

// tunnelRouters returns the HTTP routers in the labels of a service that the tunnel serves, by their names in lower case.
// They are those that name its entry point, and those that listen where a site from x-skep does. The site's router alone
// would not do: it would take the paths of another router, without that router's login.
func (p Proxy) tunnelRouters(labels settings) map[string]settings {
	if !p.hasTunnel() || labels.declaresAllow() {
		return nil
	}
	routers := labels.sections("http.routers.")
	maps.DeleteFunc(routers, func(_ string, router settings) bool { return router.isPrivate() })
	siteEntryPoints := p.publicEntryPoints(routers)
	maps.DeleteFunc(routers, func(_ string, router settings) bool {
		return !router.namesTunnel() && len(common(siteEntryPoints, p.otherEntryPoints(router))) == 0
	})
	return routers
}

// publicEntryPoints returns the entry points of a site from x-skep, or nil if the site must stay off the tunnel.
func (p Proxy) publicEntryPoints(routers map[string]settings) (names []string) {
	for name, router := range routers {
		if p.mayNeedClientCertificate(router) && !router.namesTunnel() {
			return nil
		}
		own := p.otherEntryPoints(router)
		isOpen := router.namesTunnel() || router["entrypoints"] == "" || len(common(own, p.otherEntryPoints(nil))) > 0
		if strings.HasPrefix(name, RouteName("")) && isOpen {
			names = append(names, own...)
		}
	}
	return names
}

// mayNeedClientCertificate reports whether a router has TLS options. They cannot apply in a tunnel, whose edge ends TLS.
func (p Proxy) mayNeedClientCertificate(router settings) bool {
	if router.enables("tls") {
		return router["tls.options"] != ""
	}
	return slices.ContainsFunc(p.entryPointsOf(router), func(entry settings) bool { return entry["http.tls.options"] != "" })
}

// otherEntryPoints returns the entry points besides the tunnel's that a router names, or else the default ones.
func (p Proxy) otherEntryPoints(router settings) []string {
	isTunnel := func(name string) bool { return name == TunnelEntryPoint }
	if named := slices.DeleteFunc(router.list("entrypoints"), isTunnel); len(named) > 0 {
		return named
	}
	if defaults := slices.DeleteFunc(p.defaultEntryPoints(), isTunnel); len(defaults) > 0 {
		return defaults
	}
	return []string{noEntryPoint}
}

func (s settings) namesTunnel() bool { return slices.Contains(s.list("entrypoints"), TunnelEntryPoint) }

// Tunnels reports whether visitors reach a site through the proxy's tunnel.
func (p Proxy) Tunnels(st Site) bool {
	for _, router := range p.tunnelRouters(st.labels) {
		if slices.ContainsFunc(st.routers, func(own settings) bool { return maps.Equal(own, router) }) {
			return true
		}
	}
	return false
}

// LeavesOffTunnel reports whether the proxy has a tunnel that does not serve a site, although the site lacks the key allow.
func (p Proxy) LeavesOffTunnel(st Site) bool {
	return p.hasTunnel() && !st.labels.declaresAllow() && !p.Tunnels(st)
}

// tunnelsRouter reports whether the tunnel serves a declared router.
func (p Proxy) tunnelsRouter(router declaration) bool {
	return router.protocol == "http" && p.tunnelRouters(router.owner.labels)[strings.ToLower(router.name)] != nil
}

// Hosts returns the hosts of a service that the tunnel serves, as the labels spell them. A rule without a host stands for itself.
func (t Tunnel) Hosts(svc *api.Service) (hosts []string) {
	for _, router := range readLabels(svc).declared("http", routerKind) {
		if t.Proxy.tunnelsRouter(router) {
			hosts = append(hosts, router.hostsOrRule()...)
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// OtherHosts returns the hosts of a service that the tunnel does not serve.
func (t Tunnel) OtherHosts(svc *api.Service) (hosts []string) {
	read, served := readLabels(svc), t.Hosts(svc)
	for _, router := range slices.Concat(read.declared("http", routerKind), read.declared("tcp", routerKind)) {
		hosts = append(hosts, router.hostsOrRule()...)
	}
	return slices.DeleteFunc(hosts, func(host string) bool { return slices.Contains(served, host) })
}

func (d declaration) hostsOrRule() (hosts []string) {
	for _, r := range d.routes() {
		hosts = append(hosts, cmp.Or(r.host, d.options["rule"]))
	}
	return hosts
}

// AddRouters changes the labels of svc in place, so that the tunnel's entry point has the routers that it serves, and no
// others. That also holds if the proxy's options make it a default entry point.
func (t Tunnel) AddRouters(svc *api.Service) {
	p, read, labels := t.Proxy, readLabels(svc), svc.GetSpec().GetAnnotations().GetLabels()
	isDefault := t.IsDefault()
	for _, router := range slices.Concat(read.declared("http", routerKind), read.declared("tcp", routerKind)) {
		options := router.options
		listensByDefault := isDefault && options["entrypoints"] == ""
		isPrivate := options.isPrivate() || read.labels.declaresAllow()
		if listensByDefault || options.namesTunnel() && isPrivate {
			router.setOption(labels, "entrypoints", strings.Join(p.otherEntryPoints(options), ","))
		}
		if !p.tunnelsRouter(router) {
			continue
		}
		onTunnel := p.forTunnel(options)
		listensAlready := options.namesTunnel() && !options.enables("tls")
		if listensAlready {
			if !clientMatcher.MatchString(options["rule"]) {
				continue
			}
			if len(options.list("entrypoints")) == 1 {
				router.setOption(labels, "rule", onTunnel["rule"])
				router.setOption(labels, "priority", onTunnel["priority"])
				continue
			}
			router.setOption(labels, "entrypoints", strings.Join(p.otherEntryPoints(options), ","))
		}
		copied := identity{"http", routerKind, router.name + tunnelSuffix}
		for option, value := range onTunnel {
			labels[copied.label(option)] = value
		}
	}
}

// setOption replaces an option in labels, however they spell it.
func (d declaration) setOption(labels map[string]string, option, value string) {
	label := d.label(option)
	maps.DeleteFunc(labels, func(key, _ string) bool { return strings.EqualFold(key, label) })
	labels[label] = value
}

// forTunnel returns the options of a router's copy on the tunnel's entry point.
func (p Proxy) forTunnel(router settings) settings {
	copied := maps.Clone(router)
	copied["entrypoints"] = TunnelEntryPoint
	maps.DeleteFunc(copied, func(option, _ string) bool { return option == "tls" || strings.HasPrefix(option, "tls.") })
	// ClientIP would see the tunnel's private address, and so take every visitor for one from the LAN.
	if clientMatcher.MatchString(router["rule"]) {
		copied["rule"] = clientMatcher.ReplaceAllLiteralString(router["rule"], noClient)
		copied["priority"] = strconv.Itoa(rank(router))
	}
	if inherited := p.entryPointMiddlewares(router); len(inherited) > 0 && !router.namesTunnel() {
		copied["middlewares"] = strings.Join(append(inherited, router.list("middlewares")...), ",")
	}
	return copied
}

// entryPointMiddlewares returns the middlewares that a router gets from its entry points, such as a login for all sites,
// without those that the tunnel's entry point has too.
func (p Proxy) entryPointMiddlewares(router settings) (middlewares []string) {
	onTunnel := p.options.list(tunnelOptions + "http.middlewares")
	for _, name := range p.otherEntryPoints(router) {
		for _, middleware := range p.options.list("entrypoints." + strings.ToLower(name) + ".http.middlewares") {
			if !slices.Contains(onTunnel, middleware) && !slices.Contains(middlewares, middleware) {
				middlewares = append(middlewares, middleware)
			}
		}
	}
	return middlewares
}
