package rpc

import "time"

// Turns is the former name of CPUSemaphore.
//
// Deprecated: Use [CPUSemaphore].
type Turns = CPUSemaphore

// NewTurns is the former name of NewCPUSemaphore.
//
// Deprecated: Use [NewCPUSemaphore].
func NewTurns() CPUSemaphore { return NewCPUSemaphore() }

// Later is the former name of RetryAfterError.
//
// Deprecated: Use [RetryAfterError].
func Later(delay time.Duration, format string, args ...any) error {
	return RetryAfterError(delay, format, args...)
}
