package dockerapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/moby/moby/api/types/common"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/model"
	"skep/rpc"
)

// httpError is an error with the status code that Docker uses for it.
type httpError struct {
	code    int
	message string
}

func (e *httpError) Error() string { return e.message }

func errorf(code int, format string, args ...any) *httpError {
	return &httpError{code, fmt.Sprintf(format, args...)}
}

func invalid(format string, args ...any) *httpError {
	return errorf(http.StatusBadRequest, format, args...)
}

// reject drains the request body before it answers. Otherwise the connection may close while the
// client is still writing, and the client reports a broken pipe instead of e.
func reject(w http.ResponseWriter, r *http.Request, e *httpError) {
	_, _ = io.CopyN(io.Discard, r.Body, maxBody)
	writeError(w, e)
}

// Reject answers a request with err instead of serving it.
func (h *Handler) Reject(w http.ResponseWriter, r *http.Request, err error) {
	code := cmp.Or(statusCodes[rpc.CodeOf(model.KindOf(err))], http.StatusInternalServerError)
	reject(w, r, &httpError{code, err.Error()})
}

func writeError(w http.ResponseWriter, e *httpError) {
	_ = writeJSON(w, e.code, common.ErrorResponse{Message: e.message}) // a string always encodes
}

// statusCodes maps gRPC codes as Docker does. All others are 500, including a stale version,
// which clients recognize by the words "update out of sequence".
var statusCodes = map[codes.Code]int{
	codes.InvalidArgument:    http.StatusBadRequest,
	codes.FailedPrecondition: http.StatusBadRequest,
	codes.OutOfRange:         http.StatusBadRequest,
	codes.Unauthenticated:    http.StatusUnauthorized,
	codes.PermissionDenied:   http.StatusForbidden,
	codes.NotFound:           http.StatusNotFound,
	codes.AlreadyExists:      http.StatusConflict,
	codes.Unimplemented:      http.StatusNotImplemented,
	codes.Unavailable:        http.StatusServiceUnavailable,
}

// rejectOversized turns a size limit that a write exceeded into a client error, since repeating the
// request cannot help. For a read, the same gRPC code means that the server is busy.
func rejectOversized(r *http.Request, err error) error {
	if s := status.Convert(err); r.Method == http.MethodPost && s.Code() == codes.ResourceExhausted {
		return invalid("%s", s.Message())
	}
	return err
}

// classify converts an error from this package, package model or the gRPC server.
func (h *Handler) classify(ctx context.Context, err error) *httpError {
	if e, ok := errors.AsType[*httpError](err); ok {
		return e
	}
	s, ok := status.FromError(err)
	if !ok {
		s = status.New(rpc.CodeOf(model.KindOf(err)), err.Error())
	}
	if s.Code() == codes.FailedPrecondition || s.Code() == codes.Unavailable {
		// Clients match the first words of these messages.
		switch self, err := h.local.Status(ctx, &skep.StatusRequest{}); {
		case err != nil:
		case self.State == skep.StatusResponse_LOCKED:
			return errorf(http.StatusServiceUnavailable, `Swarm is encrypted and needs to be unlocked: run "docker swarm unlock"`)
		case !self.Manager:
			return errorf(http.StatusServiceUnavailable, "This node is not a swarm manager: %s", s.Message())
		}
	}
	return &httpError{cmp.Or(statusCodes[s.Code()], http.StatusInternalServerError), s.Message()}
}

// unavailable reports whether err means that the swarm or the engine cannot be queried from this
// node right now.
func (h *Handler) unavailable(ctx context.Context, err error) bool {
	return err != nil && h.classify(ctx, err).code == http.StatusServiceUnavailable
}

func isNotFound(err error) bool {
	e, ok := errors.AsType[*httpError](err)
	return ok && e.code == http.StatusNotFound
}
