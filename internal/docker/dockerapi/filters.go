package dockerapi

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// filters is the "filters" query parameter. An object must match one value of every key, and all
// values of a label key.
type filters map[string][]string

// parseFilters accepts both encodings, {"key":["value"]} and {"key":{"value":true}}.
func parseFilters(r *http.Request, allowed ...string) (filters, error) {
	text := []byte(cmp.Or(r.URL.Query().Get("filters"), "{}"))
	var f filters
	if json.Unmarshal(text, &f) != nil {
		var sets map[string]map[string]bool
		if json.Unmarshal(text, &sets) != nil {
			return nil, invalid(`invalid filter: expected JSON such as {"label":["key=value"]}`)
		}
		f = filters{}
		for key, set := range sets {
			f[key] = slices.Sorted(maps.Keys(set))
		}
	}
	for key := range f {
		if !slices.Contains(allowed, key) {
			return nil, invalid("invalid filter '%.80s'", key)
		}
	}
	return f, nil
}

// selector returns the filters that the manager applies to every kind of object.
func (f filters) selector() selector {
	return selector{names: f["names"], namePrefixes: f["name"], idPrefixes: f["id"], labels: f.labels("label")}
}

func (f filters) labels(key string) map[string]string {
	labels := map[string]string{}
	for _, pair := range f[key] {
		name, value, _ := strings.Cut(pair, "=")
		labels[name] = value
	}
	return labels
}

// matchFunc reports whether key is unset or match accepts one of its values.
func (f filters) matchFunc(key string, match func(string) bool) bool {
	return len(f[key]) == 0 || slices.ContainsFunc(f[key], match)
}

func (f filters) match(key, value string) bool {
	return f.matchFunc(key, func(want string) bool { return want == value })
}

// matchPattern treats the values as unanchored regular expressions, as Docker does for networks
// and volumes.
func (f filters) matchPattern(key, value string) bool {
	return f.matchFunc(key, func(pattern string) bool {
		matched, err := regexp.MatchString(pattern, value)
		return pattern == value || err == nil && matched
	})
}

func (f filters) matchLabels(key string, labels map[string]string) bool {
	for _, pair := range f[key] {
		name, want, hasValue := strings.Cut(pair, "=")
		if got, ok := labels[name]; !ok || hasValue && got != want {
			return false
		}
	}
	return true
}

func (f filters) matchBool(key string, value bool) bool {
	return f.matchFunc(key, func(want string) bool { return (want == "true" || want == "1") == value })
}

func (f filters) checkBool(key string) error { return f.check(key, "true", "false", "1", "0") }

func (f filters) check(key string, allowed ...string) error {
	for _, value := range f[key] {
		if !slices.Contains(allowed, value) {
			return invalid("invalid filter '%s=%.80s': use one of %s", key, value, strings.Join(allowed, ", "))
		}
	}
	return nil
}

// enumFilter parses the values of key as names of a protobuf enum, ignoring case.
func enumFilter[E ~int32](f filters, key string, names map[string]int32) ([]E, error) {
	var out []E
	for _, name := range f[key] {
		value, ok := names[strings.ToUpper(name)]
		if !ok {
			return nil, invalid("Invalid %s filter: '%.80s'", key, name)
		}
		out = append(out, E(value))
	}
	return out, nil
}
