package compose

import (
	"fmt"
	"strconv"
	"strings"
)

// mapping is a YAML mapping, in the form that the schema validator and Docker's loader take.
type mapping = map[string]any

// child returns the mapping under a key, or nil if the value is absent or of another type.
func child(m mapping, name string) mapping {
	found, _ := m[name].(mapping)
	return found
}

// list returns the items of a value that is a list, a single item or absent.
func list(value any) []any {
	switch value := value.(type) {
	case nil:
		return nil
	case []any:
		return value
	default:
		return []any{value}
	}
}

// text formats a scalar as Docker's loader does.
func text(value any) string {
	if value == nil {
		return ""
	}
	return fmt.Sprint(value)
}

// mapScalars replaces each scalar in a tree with the result of f.
func mapScalars(tree any, f func(any) any) any {
	switch tree := tree.(type) {
	case mapping:
		for key, value := range tree {
			tree[key] = mapScalars(value, f)
		}
	case []any:
		for i, value := range tree {
			tree[i] = mapScalars(value, f)
		}
	default:
		return f(tree)
	}
	return tree
}

// join returns the key of a mapping's entry, such as services.web.
func join(parent, name string) string {
	if parent == "" {
		return name
	}
	return parent + "." + name
}

// itemKey returns the key of a list's item, such as services.web.ports.0.
func itemKey(list string, i int) string { return join(list, strconv.Itoa(i)) }

func parentOf(key string) string { return key[:max(0, strings.LastIndexByte(key, '.'))] }
