package rpc

import (
	"fmt"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// reasonNotLeader is the reason in the ErrorInfo of [notLeaderError].
const reasonNotLeader = "NOT_LEADER"

// notLeaderError rejects a request that was forwarded to a manager other than the leader. A manager of release 0.13.0
// recognizes it by its words.
func notLeaderError(leaderID, leaderAddr string) error {
	text := fmt.Sprintf("the request was passed on to a manager that does not lead: the leader is manager %s at %s; try again",
		leaderID, leaderAddr)
	st := status.New(codes.ResourceExhausted, sanitizeMessage(text))
	return withDetail(st, &errdetails.ErrorInfo{Reason: reasonNotLeader, Domain: ErrorDomain}).Err()
}

// isNotLeader reports whether err is the [notLeaderError] of another manager.
func isNotLeader(err error) bool {
	st := status.Convert(err)
	if st.Code() != codes.ResourceExhausted {
		return false
	}
	for _, detail := range st.Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.Reason == reasonNotLeader {
			return true
		}
	}
	return isUncodedNotLeader(st)
}
