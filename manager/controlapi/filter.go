package controlapi

import (
	"iter"
	"slices"
	"strings"

	"skep/store"
)

// filters holds the filter fields common to all kinds. A nil message matches
// everything.
type filters interface {
	GetNames() []string
	GetNamePrefixes() []string
	GetIdPrefixes() []string
	GetLabels() map[string]string
}

// matchAll reports whether an object matches every filter field that is set.
func matchAll(f filters, id, name string, labels map[string]string) bool {
	return among(f.GetNames(), name) &&
		amongPrefixes(f.GetNamePrefixes(), name) &&
		amongPrefixes(f.GetIdPrefixes(), id) &&
		hasLabels(f.GetLabels(), labels)
}

// matchAny reports whether an object has the labels and matches one of the other filter
// fields, if any is set.
func matchAny(f filters, id, name string, labels map[string]string) bool {
	unfiltered := len(f.GetNames())+len(f.GetNamePrefixes())+len(f.GetIdPrefixes()) == 0
	return hasLabels(f.GetLabels(), labels) && (unfiltered ||
		slices.Contains(f.GetNames(), name) ||
		hasPrefix(f.GetNamePrefixes(), name) ||
		hasPrefix(f.GetIdPrefixes(), id))
}

// among reports whether wanted is empty or contains v.
func among[V comparable](wanted []V, v V) bool {
	return len(wanted) == 0 || slices.Contains(wanted, v)
}

func amongPrefixes(prefixes []string, v string) bool {
	return len(prefixes) == 0 || hasPrefix(prefixes, v)
}

func hasPrefix(prefixes []string, v string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(v, p) })
}

// hasLabels reports whether labels contains all of wanted. An empty wanted value
// matches any value.
func hasLabels(wanted, labels map[string]string) bool {
	for k, v := range wanted {
		if have, ok := labels[k]; !ok || v != "" && have != v {
			return false
		}
	}
	return true
}

// named looks up objects by name, or yields all objects if names is empty. The lookup
// ignores case, so the caller must still filter.
func named[T store.Object](t store.Table[T], names []string) iter.Seq[T] {
	if len(names) == 0 {
		return t.All()
	}
	return func(yield func(T) bool) {
		for _, name := range names {
			if o, ok := t.Named(name); ok && !yield(o) {
				return
			}
		}
	}
}

// list returns the objects that keep accepts, deduplicated and ordered by ID.
func list[T store.Object](objects iter.Seq[T], keep func(T) bool) []T {
	var kept []T
	for o := range objects {
		if keep(o) {
			kept = append(kept, o)
		}
	}
	slices.SortFunc(kept, func(a, b T) int { return strings.Compare(a.GetId(), b.GetId()) })
	return slices.CompactFunc(kept, func(a, b T) bool { return a.GetId() == b.GetId() })
}
