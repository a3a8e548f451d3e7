package command

import (
	"cmp"
	"context"

	"skep/api"
	"skep/internal/sys/escape"
)

// ServiceName returns the name in a service's spec.
func ServiceName(s *api.Service) string { return s.GetSpec().GetAnnotations().GetName() }

// NetworkName returns the name in a network's spec.
func NetworkName(n *api.Network) string { return n.GetSpec().GetAnnotations().GetName() }

// NodeName returns a node's name for display. It is escaped because the node chooses it.
func NodeName(n *api.Node) string { return escape.Line(RawNodeName(n)) }

// RawNodeName is for listings, which match filters against the exact name and escape their own output.
func RawNodeName(n *api.Node) string {
	return cmp.Or(n.GetDescription().GetHostname(), n.GetSpec().GetAnnotations().GetName(), n.Id)
}

// NodeNames returns the unescaped name of each node, by ID.
func NodeNames(ctx context.Context, control api.ControlClient) (map[string]string, error) {
	r, err := control.ListNodes(ctx, &api.ListNodesRequest{})
	if err != nil {
		return nil, err
	}
	names := make(map[string]string, len(r.Nodes))
	for _, n := range r.Nodes {
		names[n.Id] = RawNodeName(n)
	}
	return names, nil
}
