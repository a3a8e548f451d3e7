package access

import (
	"context"

	"google.golang.org/grpc/metadata"
)

// UserAgentKey is the metadata key under which a manager forwards the user agent of a request.
const UserAgentKey = "skep-user-agent"

// UserAgent returns the name that the original client of a request gives itself. It is not verified, so it
// must not decide about access.
func UserAgent(ctx context.Context) string {
	for _, key := range []string{UserAgentKey, "user-agent"} {
		if values := metadata.ValueFromIncomingContext(ctx, key); len(values) > 0 {
			return values[0]
		}
	}
	return ""
}
