package site

import (
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/model"
)

// The key allow of x-skep is stored as plain labels of Traefik: an ipAllowList that every router of the service names first.
// So the site stays private whichever manager tells Traefik about it, also after a return to Docker's managers.

const allowOption = "ipallowlist.sourcerange"

// AllowName returns the name of the middleware that the key allow gives a service. No service has a plus in its name.
func AllowName(service string) string { return RouteName(service) + "+allow" }

func allowMiddleware(service, protocol string) identity {
	return identity{protocol, middlewareKind, AllowName(service)}
}

// Private reports whether a service has the key allow. spec may be nil.
func Private(spec *api.ServiceSpec) bool { return len(Allowed(spec)) > 0 }

// Allowed returns the address ranges of the key allow, or nil. spec may be nil.
func Allowed(spec *api.ServiceSpec) []string {
	name, labels := spec.GetAnnotations().GetName(), settings(spec.GetAnnotations().GetLabels())
	for _, protocol := range []string{"http", "tcp"} {
		if ranges := labels.list(allowMiddleware(name, protocol).label(allowOption)); len(ranges) > 0 {
			return ranges
		}
	}
	return nil
}

// OpenedRange returns a range in the key allow of spec that covers all IPv4 or all IPv6 addresses, unless earlier has it too.
// It returns "" if there is none.
func OpenedRange(earlier, spec *api.ServiceSpec) string {
	before := parseRanges(Allowed(earlier))
	for _, allowed := range parseRanges(Allowed(spec)) {
		if allowed.Bits() == 0 && !slices.Contains(before, allowed) {
			return allowed.String()
		}
	}
	return ""
}

// isPrivate reports whether a router has the middleware of allow.
func (s settings) isPrivate() bool { return slices.ContainsFunc(s.list("middlewares"), isAllowName) }

// declaresAllow reports whether the labels of a service declare the middleware of allow, even if a router has lost it.
func (s settings) declaresAllow() bool {
	for _, protocol := range []string{"http", "tcp"} {
		for name := range s.sections(protocol + ".middlewares.") {
			if isAllowName(name) {
				return true
			}
		}
	}
	return false
}

func isAllowName(reference string) bool {
	matches, _ := path.Match(AllowName("*"), localName(reference)) // the pattern is valid
	return matches
}

// ParseRange reads an entry of an allow list, which is an address or a range.
func ParseRange(text string) (_ netip.Prefix, isValid bool) {
	if address, err := netip.ParseAddr(text); err == nil && address.Zone() == "" {
		return netip.PrefixFrom(address, address.BitLen()), true
	}
	prefix, err := netip.ParsePrefix(text)
	return prefix.Masked(), err == nil
}

// SetAllowed makes all HTTP and TCP routers in the labels of a service admit only some ranges. Without ranges, it removes
// an earlier list.
func SetAllowed(labels map[string]string, service string, ranges []string) {
	for _, protocol := range []string{"http", "tcp"} {
		list := allowMiddleware(service, protocol)
		delete(labels, list.label(allowOption))
		for _, label := range middlewareLabels(labels, protocol) {
			before := settings(labels).list(label)
			after := slices.DeleteFunc(slices.Clone(before), func(name string) bool { return name == list.name })
			if len(ranges) > 0 {
				after = slices.Insert(after, 0, list.name)
				labels[list.label(allowOption)] = strings.Join(ranges, ",")
			}
			if slices.Equal(before, after) {
				continue
			}
			labels[label] = strings.Join(after, ",")
			if len(after) == 0 {
				delete(labels, label)
			}
		}
	}
}

// AllowedAfterRollback returns the ranges for an earlier spec: those that its stack last had for it, or none if all of its sites
// are public now. Otherwise the spec keeps its own, so a private site returns as such. It returns an error if that would
// close a public site.
func AllowedAfterRollback(earlier *api.ServiceSpec, private, public []*api.ServiceSpec) ([]string, error) {
	name := earlier.GetAnnotations().GetName()
	for _, spec := range private {
		if spec.GetAnnotations().GetName() == name {
			return Allowed(spec), nil
		}
	}
	sharesSite := func(spec *api.ServiceSpec) bool { return ShareSite(earlier, spec) }
	if i := slices.IndexFunc(private, sharesSite); i >= 0 { // the site has moved to another service, as in a rename
		return Allowed(private[i]), nil
	}
	if !Private(earlier) || !slices.ContainsFunc(public, sharesSite) {
		return Allowed(earlier), nil
	}
	if !allRoutesAreAmong(earlier, public) {
		return nil, model.Errorf(model.Precondition,
			"service %s: in this revision one x-skep.allow covers a site that is public now and a route that is not, so a rollback "+
				"would close the site or open the route; choose another revision, or deploy its files with 'swarmctl up'", name)
	}
	return nil, nil
}

// allRoutesAreAmong reports whether others have each site of spec, and each of its routers that gives no site.
func allRoutesAreAmong(spec *api.ServiceSpec, others []*api.ServiceSpec) bool {
	for _, st := range SitesOf(spec) {
		if !slices.ContainsFunc(others, st.isServedBy) {
			return false
		}
	}
	for _, rule := range rulesWithoutSite(spec) {
		hasRule := func(other *api.ServiceSpec) bool { return slices.Contains(rulesWithoutSite(other), rule) }
		if !slices.ContainsFunc(others, hasRule) {
			return false
		}
	}
	return true
}

// rulesWithoutSite returns the rules of the TCP routers, and of the HTTP routers that name no host.
func rulesWithoutSite(spec *api.ServiceSpec) (rules []string) {
	labels := settingsOf(spec.GetAnnotations().GetLabels())
	for _, router := range labels.sections("tcp.routers.") {
		rules = append(rules, router["rule"])
	}
	for _, router := range labels.sections("http.routers.") {
		if len(matchesOf(router["rule"])) == 0 {
			rules = append(rules, router["rule"])
		}
	}
	return rules
}

// middlewareLabels returns the labels that list the middlewares of each router, in every spelling that is in use.
// It makes up the label for a router that has none.
func middlewareLabels(labels map[string]string, protocol string) []string {
	const option = "middlewares"
	written, missing := map[string][]string{}, map[string]string{}
	for _, label := range slices.Sorted(maps.Keys(labels)) {
		parts := strings.SplitN(label, ".", 5)
		if len(parts) < 5 || !strings.EqualFold(strings.Join(parts[:3], "."), "traefik."+protocol+".routers") {
			continue
		}
		router := strings.ToLower(parts[3])
		missing[router] = strings.Join(parts[:4], ".") + "." + option
		if strings.EqualFold(parts[4], option) {
			written[router] = append(written[router], label)
		}
	}
	var all []string
	for router, label := range missing {
		if len(written[router]) == 0 {
			all = append(all, label)
		}
		all = append(all, written[router]...)
	}
	return all
}
