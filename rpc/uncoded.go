package rpc

import (
	"strings"

	"google.golang.org/grpc/status"
)

// isUncodedNotLeader recognizes the [notLeaderError] of a manager up to release 0.13.0, which has no detail. The words
// are those of that release, and must not follow a change of today's message.
func isUncodedNotLeader(st *status.Status) bool {
	return strings.Contains(st.Message(), "passed on to a manager that does not lead")
}
