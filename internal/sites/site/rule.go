package site

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"skep/internal/state"
)

// These bound the work for one rule.
const maxHosts, maxPaths = 200, 16

var hostName = regexp.MustCompile(`^\w[\w.-]{0,252}$`)

// match is a request of the site check.
type match struct{ host, path string }

// matchesOf returns, for each host of a rule, the request with the shortest path that the rule is certain to accept.
// It tries no exact Path, which may be a webhook that a request would set off.
func matchesOf(text string) (matches []match) {
	rule := parseExpression(text)
	hosts, paths := rule.arguments("host", hostName), append([]string{"/"}, rule.arguments("pathprefix", state.PlainPath)...)
	for _, host := range hosts[:min(len(hosts), maxHosts)] {
		for _, path := range paths[:min(len(paths), maxPaths)] {
			if m := (match{host, path}); rule.value(rule.root, m.meets) == yes {
				matches = append(matches, m)
				break
			}
		}
	}
	return matches
}

// arguments returns those of a matcher that have some form, the shortest first.
func (e expression) arguments(matcher string, form *regexp.Regexp) (all []string) {
	for _, c := range e.calls {
		if c.name == matcher {
			all = append(all, c.args...)
		}
	}
	slices.SortFunc(all, func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) })
	return slices.DeleteFunc(slices.Compact(all), func(value string) bool { return !form.MatchString(value) })
}

func (m match) meets(c call) truth {
	anyArgument := func(compare func(string, string) bool, value string) truth {
		return truthOf(slices.ContainsFunc(c.args, func(argument string) bool { return compare(value, argument) }))
	}
	switch c.name {
	case "host":
		return anyArgument(strings.EqualFold, m.host)
	case "method":
		return anyArgument(strings.EqualFold, http.MethodGet)
	case "pathprefix":
		return anyArgument(strings.HasPrefix, m.path)
	case "path":
		return truthOf(slices.Contains(c.args, m.path))
	case "pathregexp":
		return c.matches(m.path)
	case "query", "queryregexp":
		return no
	}
	return maybe
}

// validRule reports whether Traefik may accept the rule of an HTTP router. Traefik 3 has dropped lists of values,
// and renamed some matchers.
func validRule(text string, version3 bool) bool {
	rule := parseExpression(text)
	for _, c := range rule.calls {
		valid := false
		switch c.name {
		case "host", "hostregexp", "path", "pathprefix", "pathregexp", "method", "clientip":
			valid = !version3 || len(c.args) == 1
		case "header", "headerregexp", "query", "queryregexp":
			valid = true
		case "hostheader", "headers", "headersregexp":
			valid = !version3
		}
		if !valid || c.args[0] == "" {
			return false
		}
	}
	return !rule.invalid
}
