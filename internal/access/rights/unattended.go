package rights

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// UnattendedKey is the metadata key of a request that a program repeats by itself. Managers forward it.
const UnattendedKey = "skep-unattended"

// MarkUnattended returns a context for requests that nobody has asked for, such as the refreshes of an open page.
func MarkUnattended(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, UnattendedKey, "true")
}

// Unattended reports whether the client has marked a request with [MarkUnattended]. The server may then answer
// from older results.
func Unattended(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, UnattendedKey)) > 0
}
