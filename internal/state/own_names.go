package state

import (
	"strings"

	"skep/api"
)

// OwnNames returns the entries of /etc/hosts that the scheduler has given t for its own names.
func OwnNames(t *api.Task) []string {
	return strings.FieldsFunc(label(t, OwnNamesLabel), func(r rune) bool { return r == ',' })
}

// SetOwnNames records the entries that [OwnNames] reads. None may contain a comma.
func SetOwnNames(t *api.Task, entries []string) {
	setLabel(t, OwnNamesLabel, strings.Join(entries, ","))
}
