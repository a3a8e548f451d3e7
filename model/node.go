package model

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
)

// CheckNode validates a node spec. Errors have kind Invalid. The name is optional and
// unrestricted, because nodes are displayed by hostname.
func CheckNode(spec *api.NodeSpec) error {
	if spec == nil {
		return Errorf(Invalid, "node spec is required")
	}
	return CheckWellFormed("node", spec)
}

// SameNodeForAgent reports whether a and b are equal apart from Meta, Status and Description. An
// agent need not be notified of changes to those fields.
func SameNodeForAgent(a, b *api.Node) bool {
	if a == b || a == nil || b == nil {
		return a == b
	}
	a, b = Shallow(a), Shallow(b)
	a.Meta, a.Status, a.Description = nil, nil, nil
	b.Meta, b.Status, b.Description = nil, nil, nil
	return proto.Equal(a, b)
}

// OverlayDriver is the driver for multi-host networks.
const OverlayDriver = "overlay"

// BuildsOverlays reports whether n's engine supports overlay networks.
func BuildsOverlays(n *api.Node) bool {
	return slices.ContainsFunc(n.GetDescription().GetEngine().GetPlugins(), func(p *api.PluginDescription) bool {
		return p.GetType() == "Network" && p.GetName() == OverlayDriver
	})
}
