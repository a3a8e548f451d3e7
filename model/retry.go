package model

import (
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// RetryAfter returns the retry delay if err is Unavailable with google.rpc.RetryInfo. Managers
// return such an error only for requests that had no effect.
func RetryAfter(err error) (time.Duration, bool) {
	st := status.Convert(err)
	if st.Code() != codes.Unavailable {
		return 0, false
	}
	for _, detail := range st.Details() {
		if advice, ok := detail.(*errdetails.RetryInfo); ok {
			return advice.GetRetryDelay().AsDuration(), true
		}
	}
	return 0, false
}
