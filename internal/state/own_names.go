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

// Link returns the link by which a name leads to a service, as an engine takes it.
func Link(service, name string) string { return service + ":" + name }

// Links returns the values of [Link] that the scheduler has given t for its local networks.
func Links(t *api.Task) []string { return strings.Fields(label(t, LinksLabel)) }

// SetLinks records what [Links] reads.
func SetLinks(t *api.Task, links []string) { setLabel(t, LinksLabel, strings.Join(links, " ")) }
