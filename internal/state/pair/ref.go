package pair

import (
	"iter"

	"skep/api"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

// Ref returns how a command refers to n, one of nodes: by its hostname if that is safe to paste and
// no other node has it, and otherwise by its ID. It returns "" for nil.
func Ref(nodes iter.Seq[*api.Node], n *api.Node) string {
	id, name := ID(n), n.GetDescription().GetHostname()
	if escape.Argument(name) != name {
		return id
	}
	for other := range nodes {
		if ID(other) != id && (state.NodeName(other) == name || other.GetId() == name) {
			return id
		}
	}
	return name
}
