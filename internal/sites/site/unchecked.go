package site

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// Unchecked returns why sites get no requests although their checks are not turned off, by service.
func Unchecked(s *store.Snapshot) map[*api.Service]string {
	reasons, requested, proxies := map[*api.Service]string{}, map[string]int{}, Proxies(s)
	for _, svc := range Services(s) {
		requested[svc.GetId()] = len(svc.Sites)
	}
	for stored := range s.Services.All() {
		svc, _ := ServiceOf(s, stored)
		switch {
		case len(svc.Sites) > requested[stored.GetId()]:
			reasons[stored] = fmt.Sprintf("the checks cover only the first %d sites and %d services", maxSites, maxServices)
		case len(svc.Sites) > 0 && NeedsOwnProxy(s, stored):
			reasons[stored] = "the swarm has no proxy for it, so only deploys request it"
		case len(svc.Sites) > 0 && !slices.ContainsFunc(svc.Proxies(s, proxies), func(p Proxy) bool { return p.Task != nil }):
			reasons[stored] = "no Traefik service runs on a paired node"
		default:
			reasons[stored] = UncheckedRule(stored)
		}
		if reasons[stored] == "" || stopped(stored) {
			delete(reasons, stored)
		}
	}
	return reasons
}

// UncheckedRule says which router of a service has a site that the check cannot request, or returns "". stored may be nil.
func UncheckedRule(stored *api.Service) string {
	if spec := stored.GetSpec(); state.SiteCheckOff(spec) || model.Job(spec) || RunsTraefik(spec.GetTask()) {
		return ""
	}
	svc := readLabels(stored)
	sites := svc.labels.sites()
	isLeftOut := func(host string) bool {
		return !slices.ContainsFunc(sites, func(st Site) bool { return strings.EqualFold(st.Host, host) })
	}
	for _, router := range svc.declared("http", routerKind) {
		rule := parseExpression(router.options["rule"])
		if rule.invalid || strings.HasSuffix(router.options["service"], "@internal") {
			continue
		}
		if len(sites) == 0 || slices.ContainsFunc(rule.arguments("host", hostName), isLeftOut) {
			return fmt.Sprintf("the rule of its %v names no Host, or needs more than a Host and a PathPrefix", router.identity)
		}
	}
	return ""
}
