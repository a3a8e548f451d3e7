package rpc

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/model"
)

// Values used in ErrorInfo details.
const (
	// ErrorDomain is the domain of every ErrorInfo.
	ErrorDomain = "skep"
	// OutcomeUnknown is the reason of an Unknown error: the request may or may not have been
	// applied. Read the object before retrying.
	OutcomeUnknown = "OUTCOME_UNKNOWN"
)

// retryDelay is the delay suggested with Unavailable errors, roughly one election.
const retryDelay = 500 * time.Millisecond

// maxMessage is the maximum length of an error message, in bytes.
const maxMessage = 4 << 10

// CodeOf returns the gRPC code of a kind of error.
func CodeOf(kind model.Kind) codes.Code {
	switch kind {
	case model.Invalid:
		return codes.InvalidArgument
	case model.NotFound:
		return codes.NotFound
	case model.Exists:
		return codes.AlreadyExists
	case model.Conflict:
		return codes.Aborted
	case model.Precondition:
		return codes.FailedPrecondition
	case model.Denied:
		return codes.PermissionDenied
	case model.Unavailable:
		return codes.Unavailable
	case model.Unknown:
		return codes.Unknown
	case model.Unimplemented:
		return codes.Unimplemented
	case model.Exhausted:
		return codes.ResourceExhausted
	case model.Internal:
	}
	return codes.Internal
}

// statusOf converts a handler's error to a gRPC status.
func statusOf(err error) error {
	if err == nil {
		return nil
	}
	if _, ok := errors.AsType[*model.Error](err); !ok {
		if _, ok := status.FromError(err); ok {
			return err
		}
		switch {
		case errors.Is(err, context.Canceled):
			return status.Error(codes.Canceled, err.Error())
		case errors.Is(err, context.DeadlineExceeded):
			return status.Error(codes.DeadlineExceeded, err.Error())
		}
	}
	kind := model.KindOf(err)
	st := status.New(CodeOf(kind), sanitizeMessage(err.Error()))
	switch kind {
	case model.Unavailable:
		st = withDetail(st, &errdetails.RetryInfo{RetryDelay: durationpb.New(retryDelay)})
	case model.Unknown:
		st = withDetail(st, &errdetails.ErrorInfo{Reason: OutcomeUnknown, Domain: ErrorDomain})
	default:
	}
	return st.Err()
}

// RetryAfterError returns an Unavailable error for a request that had no effect and should not be
// retried before delay. Forwarding managers do not retry it if delay is LeaderWait or more.
func RetryAfterError(delay time.Duration, format string, args ...any) error {
	st := status.New(codes.Unavailable, sanitizeMessage(fmt.Sprintf(format, args...)))
	return withDetail(st, &errdetails.RetryInfo{RetryDelay: durationpb.New(delay)}).Err()
}

// sanitizeMessage makes text fit in an HTTP/2 trailer. Errors may quote arbitrary client
// input.
func sanitizeMessage(text string) string {
	if len(text) > maxMessage {
		text = text[:maxMessage] + "…"
	}
	return strings.ToValidUTF8(text, "\uFFFD")
}

func withDetail(st *status.Status, detail protoadapt.MessageV1) *status.Status {
	if with, err := st.WithDetails(detail); err == nil {
		return with
	}
	return st
}
