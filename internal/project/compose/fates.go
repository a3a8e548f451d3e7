package compose

import (
	"cmp"
	"slices"
	"strings"
	"sync"
)

// fate is what a project gets for a key of the Compose Specification.
type fate int

const (
	applied fate = iota
	// noEffect marks a key that changes no running container. It is dropped in silence.
	noEffect
	// differs marks a key whose absence is harmless. It is dropped with a warning.
	differs
	// refused marks a key that is an error, unless the user has set Options.IgnoreUnsupported.
	refused
)

// keyRow is a row of [keyTable]. Its lists are separated by spaces.
type keyRow struct {
	// in is the path of the parent of keys. In a path, "*" stands for any name, and "[]" for the items of a list.
	in, keys string
	// values limits the row to the values with one of these prefixes. A later row has the other values.
	values string
	fate   fate
	// byDefault is the value that a container has without the key. Like an empty value, it is dropped in silence.
	byDefault string
	// warning follows "ignored: " if the key is dropped. The default is notSupported.
	warning string
	// refusal is the cause in the error.
	refusal string
	// instead, if set, provides what to write in place of a refused key.
	instead replacer
	// sparesDeployed marks a key that 0.13.0 dropped with a warning. A deployed service keeps that warning.
	sparesDeployed bool
}

func (r keyRow) matches(value any) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(text(value), prefix) }
	return r.values == "" || slices.ContainsFunc(strings.Fields(r.values), hasPrefix)
}

// keyIndex is [keyTable] by path.
type keyIndex struct {
	rows map[string][]keyRow
	// parents holds the paths that have rows below them.
	parents map[string]bool
}

var indexedKeys = sync.OnceValue(func() keyIndex {
	index := keyIndex{rows: map[string][]keyRow{}, parents: map[string]bool{}}
	for _, row := range keyTable() {
		for name := range strings.FieldsSeq(row.keys) {
			path := join(row.in, name)
			index.rows[path] = append(index.rows[path], row)
			for parent := parentOf(path); parent != ""; parent = parentOf(parent) {
				index.parents[parent] = true
			}
		}
	}
	return index
})

// place locates a value both in the table and in the files.
type place struct {
	// path is such as services.*.ports.[], and key such as services.web.ports.0.
	path, key string
	// service is the key of the service that has the value, or "".
	service string
}

func placeOfService(name string) place {
	return place{path: "services.*", key: "services." + name, service: name}
}

// below returns the place of a key that the schema names.
func (p place) below(name string) place {
	return place{path: join(p.path, name), key: join(p.key, name), service: p.service}
}

// entry returns the place of an object that the user has named.
func (p place) entry(name string) place {
	if p.path == "services" {
		return placeOfService(name)
	}
	return place{path: join(p.path, "*"), key: join(p.key, name), service: p.service}
}

func (p place) item(i int) place {
	return place{path: join(p.path, "[]"), key: itemKey(p.key, i), service: p.service}
}

// dropUnapplied removes the keys that are not applied from a translated value, and reports each as its row says.
func (t *translator) dropUnapplied(at place, value any) {
	items, _ := value.([]any)
	for i, item := range items {
		t.dropUnapplied(at.item(i), item)
	}
	m, _ := value.(mapping)
	hasNamedEntries := indexedKeys().parents[join(at.path, "*")]
	for _, name := range sortedKeys(m) {
		if hasNamedEntries {
			t.dropUnapplied(at.entry(name), m[name])
		} else if !t.decideFate(at.below(name), m[name]) {
			delete(m, name)
		} else if indexedKeys().parents[join(at.path, name)] {
			t.dropUnapplied(at.below(name), m[name])
		}
	}
}

// decideFate adds the warning or the error for a key, if its row has one, and reports whether the key stays.
func (t *translator) decideFate(at place, value any) (stays bool) {
	rows := indexedKeys().rows[at.path]
	i := slices.IndexFunc(rows, func(row keyRow) bool { return row.matches(value) })
	if i < 0 { // an extension
		return true
	}
	row := rows[i]
	if row.byDefault != "" && text(value) == row.byDefault {
		return false
	}
	if row.fate == applied {
		return true
	}
	if row.fate == noEffect || isEmpty(value) {
		return false
	}
	isSpared := row.sparesDeployed && t.mayBeDeployed(at.service)
	if row.fate == refused && !isSpared && !t.options.IgnoreUnsupported {
		t.refuse(at, row)
	} else if row.fate == refused || !t.failed[at.key] { // an error, as for a needed address, replaces the warning
		t.warnf(t.at(at.key), "ignored: %s", cmp.Or(row.warning, notSupported))
	}
	return false
}

// mayBeDeployed reports whether the swarm has a service. A command that reads the files without asking the swarm,
// such as run, must assume so.
func (t *translator) mayBeDeployed(service string) bool {
	return t.options.Swarm == nil || t.swarm.Services[t.serviceName(service)] != nil
}

func isEmpty(value any) bool {
	switch value := value.(type) {
	case mapping:
		return len(value) == 0
	case []any:
		return len(value) == 0
	}
	return text(value) == ""
}
