package cli

import (
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/cli/command"
)

func TestRetryingConn(t *testing.T) {
	t.Parallel()
	electing, err := status.New(codes.Unavailable, "the swarm has no leader").WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(500 * time.Millisecond)})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name     string
		err      error
		waits    time.Duration // how long the manager waits for a leader before failing
		failFor  time.Duration // time until the error clears
		want     int
		wantText string
		asked    int
		took     time.Duration
	}{
		{"another manager leads soon", electing.Err(), 0, 1300 * time.Millisecond, command.ExitOK,
			"The swarm cannot handle the request yet; retrying for 5s\n", 4, 1500 * time.Millisecond},
		{"no other manager can lead", electing.Err(), 0, time.Minute, command.ExitUnavailable,
			"Error: the swarm has no leader\n", 11, 5 * time.Second},
		{"another manager leads while this one waits", electing.Err(), 4 * time.Second, 2 * time.Second, command.ExitOK, "", 1, 4 * time.Second},
		{"leader steps down", electing.Err(), 1500 * time.Millisecond, 3 * time.Second, command.ExitOK, "retrying", 2, 3500 * time.Millisecond},
		{"the manager has waited for a leader itself", electing.Err(), 4 * time.Second, time.Minute, command.ExitUnavailable,
			"Error: the swarm has no leader\n", 1, 4 * time.Second},
		{"nothing listens", status.Error(codes.Unavailable, "connection error"), 0, time.Minute, command.ExitUnavailable,
			"Error: connection error\n", 1, 0},
		{"connection lost with unknown outcome", status.Error(codes.Unavailable, "error reading from server: EOF"), 0, time.Minute, command.ExitUnavailable,
			"EOF", 1, 0},
		{"manager reports unknown outcome", status.Error(codes.Unknown, "outcome unknown"), 0, time.Minute, command.ExitError, "outcome unknown", 1, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble(t, 1, 0, func(t *testing.T, s *swarm) {
				s.err, s.waits = c.err, c.waits
				over := time.AfterFunc(c.failFor, func() { s.locked(func() { s.err = nil }) })
				defer over.Stop()
				begun := time.Now()
				s.with(t.Context(), "data", "config", "create", "site", "-").expect(t, c.want, c.wantText)
				if took := time.Since(begun); s.asked != c.asked || took != c.took {
					t.Errorf("called %d times in %s, want %d times in %s", s.asked, took, c.asked, c.took)
				}
			})
		})
	}
}
