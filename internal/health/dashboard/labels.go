package dashboard

import (
	"slices"
	"strings"

	"skep/internal/access/featuregate"
)

type label struct{ Key, Value string }

type labelList struct {
	Items []label
	More  int
}

// labels prepares the labels that users wrote for display, sorted by key.
func (r redactor) labels(labels map[string]string) labelList {
	var all []label
	for key, value := range labels {
		if !featuregate.IsInternalLabel(key) {
			all = append(all, label{key, value})
		}
	}
	slices.SortFunc(all, func(a, b label) int { return strings.Compare(a.Key, b.Key) })
	shown, more := head(all, maxLabels)
	for i, l := range shown {
		value := r.valuesIn(l.Value).Named(l.Key, l.Value)
		shown[i] = label{clip(r.redact(l.Key), maxNameLen), clip(value, maxLabelLen)}
	}
	return labelList{shown, more}
}
