package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// filters maps the keys of --filter to their implementation.
type filters[T any] map[string]filter[T]

type filter[T any] struct {
	match   func(item T, value string) bool
	choices []string // the valid values, or nil for any
	all     bool     // repeated values must all match, instead of any
}

// commonFilters returns the id, name and label filters, extended or overridden by more.
func commonFilters[T object](name func(T) string, labels func(T) map[string]string, more filters[T]) filters[T] {
	f := filters[T]{"id": byText(T.GetId, strings.HasPrefix), "name": byText(name, strings.HasPrefix), "label": byLabel(labels)}
	maps.Copy(f, more)
	return f
}

// byText compares a field with the value, ignoring case.
func byText[T any](field func(T) string, compare func(field, value string) bool) filter[T] {
	return filter[T]{match: func(item T, v string) bool { return compare(strings.ToLower(field(item)), strings.ToLower(v)) }}
}

// byValue matches a field that equals the value.
func byValue[T any](field func(T) string, choices ...string) filter[T] {
	f := byText(field, strings.EqualFold)
	f.choices = choices
	return f
}

// byLabel matches KEY or KEY=VALUE.
func byLabel[T any](labels func(T) map[string]string) filter[T] {
	return filter[T]{all: true, match: func(item T, v string) bool {
		key, want, hasValue := strings.Cut(v, "=")
		have, ok := labels(item)[key]
		return ok && (!hasValue || have == want)
	}}
}

// apply returns the items that match every key of the KEY=VALUE arguments.
func (f filters[T]) apply(args []string, items []T) ([]T, error) {
	matches, err := f.parse(args)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(items, func(item T) bool { return !matches(item) }), nil
}

// parse returns a function that reports whether an item matches every key of the arguments.
func (f filters[T]) parse(args []string) (matches func(T) bool, err error) {
	values := map[string][]string{}
	for _, arg := range args {
		key, value, _ := strings.Cut(arg, "=")
		key, value = strings.ToLower(strings.TrimSpace(key)), strings.TrimSpace(value)
		switch known, ok := f[key]; {
		case !ok || value == "":
			return nil, fmt.Errorf("invalid filter %q: use KEY=VALUE with the key %s", arg, oneOf(sortedKeys(f)))
		case known.choices != nil && !slices.Contains(known.choices, strings.ToLower(value)):
			return nil, fmt.Errorf("invalid filter %q: choose %s", arg, oneOf(known.choices))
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

func (f filter[T]) accepts(item T, values []string) bool {
	if f.all {
		return !slices.ContainsFunc(values, func(v string) bool { return !f.match(item, v) })
	}
	return slices.ContainsFunc(values, func(v string) bool { return f.match(item, v) })
}
