package logstream

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// HideCredentialsKey is the metadata key of a subscription whose lines are quoted in a message, which may end up in
// the log of a CI job. Only the leader knows the secrets that those lines could contain. Managers forward the key.
const HideCredentialsKey = "skep-hide-credentials"

// HideCredentials returns a context in which a client subscribes to logs without their credentials.
func HideCredentials(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, HideCredentialsKey, "true")
}

// HidesCredentials reports whether the client of a subscription has used [HideCredentials].
func HidesCredentials(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, HideCredentialsKey)) > 0
}
