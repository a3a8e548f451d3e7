package rights

import "google.golang.org/grpc/credentials"

// Peer is the gRPC AuthInfo of a connection to the user port.
type Peer struct {
	credentials.CommonAuthInfo
	// Caller returns the user with the current rights. It fails once the user is removed or has
	// expired, and does not block.
	Caller func() (*Caller, error)
}

// AuthType implements credentials.AuthInfo.
func (Peer) AuthType() string { return "user" }
