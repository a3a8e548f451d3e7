package output

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Filters maps the keys of --filter to their implementation.
type Filters[T any] map[string]Filter[T]

// Filter implements one key of --filter.
type Filter[T any] struct {
	Match   func(item T, value string) bool
	choices []string // the valid values, or nil for any
	all     bool     // repeated values must all match, instead of any
}

// CommonFilters returns the id, name and label filters, extended or overridden by more.
func CommonFilters[T Object](name func(T) string, labels func(T) map[string]string, more Filters[T]) Filters[T] {
	f := Filters[T]{"id": ByText(T.GetId, strings.HasPrefix), "name": ByText(name, strings.HasPrefix), "label": ByLabel(labels)}
	maps.Copy(f, more)
	return f
}

// ByText compares a field with the value, ignoring case.
func ByText[T any](field func(T) string, compare func(field, value string) bool) Filter[T] {
	return Filter[T]{Match: func(item T, v string) bool { return compare(strings.ToLower(field(item)), strings.ToLower(v)) }}
}

// ByValue matches a field that equals the value.
func ByValue[T any](field func(T) string, choices ...string) Filter[T] {
	f := ByText(field, strings.EqualFold)
	f.choices = choices
	return f
}

// ByLabel matches KEY or KEY=VALUE.
func ByLabel[T any](labels func(T) map[string]string) Filter[T] {
	return Filter[T]{all: true, Match: func(item T, v string) bool {
		key, want, hasValue := strings.Cut(v, "=")
		have, ok := labels(item)[key]
		return ok && (!hasValue || have == want)
	}}
}

// Apply returns the items that match every key of the KEY=VALUE arguments.
func (f Filters[T]) Apply(args []string, items []T) ([]T, error) {
	matches, err := f.Parse(args)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(items, func(item T) bool { return !matches(item) }), nil
}

// Parse returns a function that reports whether an item matches every key of the arguments.
func (f Filters[T]) Parse(args []string) (matches func(T) bool, err error) {
	values := map[string][]string{}
	for _, arg := range args {
		key, value, _ := strings.Cut(arg, "=")
		key, value = strings.ToLower(strings.TrimSpace(key)), strings.TrimSpace(value)
		switch known, ok := f[key]; {
		case !ok || value == "":
			return nil, fmt.Errorf("invalid filter %q: use KEY=VALUE with the key %s", arg, OneOf(SortedKeys(f)))
		case known.choices != nil && !slices.Contains(known.choices, strings.ToLower(value)):
			return nil, fmt.Errorf("invalid filter %q: choose %s", arg, OneOf(known.choices))
		}
		values[key] = append(values[key], value)
	}
	return func(item T) bool {
		for key, wanted := range values {
			if !f[key].accepts(item, wanted) {
				return false
			}
		}
		return true
	}, nil
}

func (f Filter[T]) accepts(item T, values []string) bool {
	if f.all {
		return !slices.ContainsFunc(values, func(v string) bool { return !f.Match(item, v) })
	}
	return slices.ContainsFunc(values, func(v string) bool { return f.Match(item, v) })
}
