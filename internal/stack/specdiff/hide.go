package specdiff

import (
	"regexp"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/access/redact"
)

var composeKey = regexp.MustCompile(`^(?:deploy\.)?[^.]*`)

// Hide replaces confidential values in changes, and those of the environment unless showEnv is set.
func Hide(changes []*skep.FieldChange, values redact.Values, showEnv bool) {
	for _, c := range changes {
		under := func(parents ...string) bool {
			return slices.ContainsFunc(parents, func(parent string) bool { return strings.HasPrefix(c.Path+".", parent+".") })
		}
		for _, text := range []*string{c.Old, c.New} {
			switch {
			case text == nil, under("environment") && showEnv:
			case under("environment"):
				*text = redact.Hidden
			case under("labels", "deploy.labels", "logging.options", "driver_opts"):
				*text = values.Named(c.Path, *text)
			default:
				*text = values.Text(*text)
			}
		}
		// The start of a path is a Compose key. The rest can be the user's text, such as a mount's target.
		key := composeKey.FindString(c.Path)
		c.Path = key + values.Text(c.Path[len(key):])
	}
}
