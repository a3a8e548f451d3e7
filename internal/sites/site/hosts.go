package site

import (
	"fmt"
	"go/ast"
	"go/token"
	"maps"
	"slices"
	"strings"

	"skep/api"
)

// SplitHosts gives each host of a site from x-skep its own router. Traefik ranks routers by the length of their rules,
// and orders one certificate for each. old is the deployed spec or nil, and keeps a joined rule with the same hosts.
func SplitHosts(old, spec *api.ServiceSpec) {
	if !Declared(spec) {
		return
	}
	first := identity{"http", routerKind, RouteName(spec.Annotations.Name)}
	labels, rule := spec.Annotations.Labels, first.label("rule")
	hosts, deployed := joinedHosts(labels[rule]), joinedHosts(old.GetAnnotations().GetLabels()[rule])
	unchanged := len(hosts) == len(deployed) && len(common(hosts, deployed)) == len(hosts)
	if len(hosts) == 0 || unchanged {
		return
	}
	written := maps.Clone(labels)
	for i, host := range hosts {
		router := first
		if i > 0 {
			router.name += fmt.Sprint("+", i+1) // no service has a plus in its name
		}
		for label, value := range written {
			if option, found := strings.CutPrefix(label, first.label("")); found {
				labels[router.label(option)] = value
			}
		}
		labels[router.label("rule")] = hostRule(host)
	}
}

func hostRule(host string) string { return "Host(`" + host + "`)" }

// joinedHosts returns each host of a rule that x-skep has written for several, and nil for any other rule.
func joinedHosts(rule string) (hosts []string) {
	terms := strings.Split(rule, " || ")
	if len(terms) == 1 || len(terms) > maxHosts {
		return nil
	}
	for _, term := range terms {
		host := strings.TrimSuffix(strings.TrimPrefix(term, "Host(`"), "`)")
		if term != hostRule(host) || !hostName.MatchString(host) {
			return nil
		}
		if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// Names returns the hosts that a service's routers name, as the labels spell them. Unlike [Hosts], it includes those
// that the site check cannot request.
func Names(svc *api.Service) (hosts []string) {
	for _, router := range readLabels(svc).declared("http", routerKind) {
		for _, r := range router.routes() {
			if r.host != "" {
				hosts = append(hosts, r.host)
			}
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// route is the part of a router's rule that concerns one host, or the whole rule if that names no host.
type route struct{ protocol, host, condition string }

// key is equal for two routes that take the same requests.
func (r route) key() route { return route{r.protocol, strings.ToLower(r.host), r.condition} }

func (r route) String() string {
	switch {
	case r.host == "":
		return r.condition
	case r.condition == always:
		return hostRule(r.host)
	}
	return hostRule(r.host) + "&&" + r.condition
}

func (d declaration) routes() (routes []route) {
	rule := parseExpression(d.options["rule"])
	hosts := rule.arguments("host", hostName)
	for _, host := range hosts[:min(len(hosts), maxHosts)] {
		if condition := rule.forHost(rule.root, host); condition != never {
			routes = append(routes, route{d.protocol, host, condition})
		}
	}
	if len(routes) == 0 && d.options["rule"] != "" {
		return []route{{protocol: d.protocol, condition: strings.TrimPrefix(d.rule(), d.protocol)}}
	}
	return routes
}

const always, never = "true", "false"

// forHost returns the condition that remains of a node for the requests of one host.
func (e expression) forHost(node ast.Expr, host string) string {
	switch n := node.(type) {
	case *ast.ParenExpr:
		return e.forHost(n.X, host)
	case *ast.UnaryExpr:
		return negation(e.forHost(n.X, host))
	case *ast.BinaryExpr:
		return combination(e.forHost(n.X, host), n.Op, e.forHost(n.Y, host))
	}
	switch c := e.calls[node]; {
	case c.name == "pathprefix" && slices.Contains(c.args, "/"):
		return always
	case c.name != "host":
		return c.name + "(`" + strings.Join(c.args, "`,`") + "`)"
	case match{host: host}.meets(c) == yes:
		return always
	}
	return never
}

func negation(condition string) string {
	switch condition {
	case always:
		return never
	case never:
		return always
	}
	return "!" + condition
}

func combination(x string, operator token.Token, y string) string {
	neutral := never
	if operator == token.LAND {
		neutral = always
	}
	switch decisive := negation(neutral); {
	case x == neutral, y == decisive:
		return y
	case y == neutral, x == decisive:
		return x
	}
	return "(" + x + operator.String() + y + ")"
}
