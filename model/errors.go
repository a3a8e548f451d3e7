package model

import (
	"errors"
	"fmt"
)

// Kind classifies an error. Package rpc maps each kind to a gRPC code.
type Kind uint8

const (
	// Internal is the kind of unclassified errors.
	Internal Kind = iota
	// Invalid means the request is malformed; retrying will not help.
	Invalid
	// NotFound means a referenced object does not exist.
	NotFound
	// Exists means the object or its name already exists.
	Exists
	// Conflict means the object changed since it was read.
	Conflict
	// Precondition means the cluster's current state does not allow the request.
	Precondition
	// Denied means the caller is not authorized.
	Denied
	// Unavailable means the request had no effect and may be retried.
	Unavailable
	// Unknown means the request may or may not have taken effect.
	Unknown
	// Unimplemented means this version does not support the request.
	Unimplemented
	// Exhausted means a size or rate limit was exceeded.
	Exhausted
)

// Error is an error with a Kind and a user-facing message.
type Error struct {
	Kind Kind
	text string
	err  error
}

// Errorf is like fmt.Errorf but attaches a Kind.
func Errorf(kind Kind, format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	return &Error{Kind: kind, text: err.Error(), err: errors.Unwrap(err)}
}

func (e *Error) Error() string { return e.text }

func (e *Error) Unwrap() error { return e.err }

// KindOf returns the kind of the outermost Error in err's chain, or Internal.
func KindOf(err error) Kind {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Kind
	}
	return Internal
}
