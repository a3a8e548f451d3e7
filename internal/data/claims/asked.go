package claims

import (
	"context"
	"slices"

	"skep/internal/state/pair"
)

// A machine that is cut off counts as ready for a while, and every question to it runs into a time limit. A request
// that concerns only some machines therefore asks no other, and uses their stored reports.

type askedKey struct{}

// AskOnly returns a context in which [Asked] keeps only the machines with some IDs.
func AskOnly(ctx context.Context, nodeIDs []string) context.Context {
	return context.WithValue(ctx, askedKey{}, nodeIDs)
}

// Asked removes from machines those that the request of ctx does not concern.
func Asked(ctx context.Context, machines []pair.Machine) []pair.Machine {
	return slices.DeleteFunc(machines, func(m pair.Machine) bool { return !IsAsked(ctx, m) })
}

// IsAsked reports whether the request of ctx concerns m.
func IsAsked(ctx context.Context, m pair.Machine) bool {
	nodeIDs, isLimited := ctx.Value(askedKey{}).([]string)
	return !isLimited || slices.Contains(nodeIDs, m.Engine.GetId())
}
