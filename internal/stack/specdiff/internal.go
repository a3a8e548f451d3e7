package specdiff

import (
	"regexp"
	"strings"

	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/model"
)

// volumeLabel matches a label in the text of a mount, in which it never comes first.
var volumeLabel = regexp.MustCompile(`, volume_options\.labels\.([^:]+): (?:"(?:[^"\\]|\\.)*"|[^,}]*)`)

// WithoutInternalLabels returns the fields of a new object without the labels in which Skep keeps its own records.
// It does not change its argument.
func WithoutInternalLabels(fields []*skep.FieldChange) []*skep.FieldChange {
	var shown []*skep.FieldChange
	for _, f := range fields {
		key, isLabel := strings.CutPrefix(strings.TrimPrefix(f.Path, "deploy."), "labels.")
		if isLabel && featuregate.IsInternalLabel(key) {
			continue
		}
		if strings.HasPrefix(f.Path, "volumes.") && f.New != nil {
			f = model.Shallow(f)
			f.New = new(volumeLabel.ReplaceAllStringFunc(*f.New, dropIfInternal))
		}
		shown = append(shown, f)
	}
	return shown
}

func dropIfInternal(label string) string {
	if featuregate.IsInternalLabel(volumeLabel.FindStringSubmatch(label)[1]) {
		return ""
	}
	return label
}
