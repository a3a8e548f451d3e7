package command

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestOnlyAnUnknownMethodMeansThatAManagerIsTooOld(t *testing.T) {
	t.Parallel()
	for message, want := range map[string]string{
		"unknown service skep.v1.Deploys":           ErrTooOld.Error(),
		"/skep.v1.Events/Stream is not served here": ErrTooOld.Error(),
		"node w1: its swarmd runs without --engine": "node w1: its swarmd runs without --engine",
	} {
		if got := new(Connection).ErrorText(status.Error(codes.Unimplemented, message)); got != want {
			t.Errorf("%s: got %q, want %q", message, got, want)
		}
	}
}
