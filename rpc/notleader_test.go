package rpc

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestNotLeaderIsRecognized(t *testing.T) {
	t.Parallel()
	reworded := status.Convert(notLeaderError("m1", "10.0.0.1:2377")).Proto()
	reworded.Message = "ask the leader"
	ofRelease13 := status.Error(codes.ResourceExhausted, "the request was passed on to a manager that does not lead: try again")
	for _, err := range []error{status.ErrorProto(reworded), ofRelease13} {
		if !isNotLeader(err) {
			t.Errorf("%v is not recognized", err)
		}
	}
	if isNotLeader(status.Error(codes.ResourceExhausted, "the log entry is too large")) {
		t.Error("another limit is recognized")
	}
}
