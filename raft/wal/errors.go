package wal

import (
	"errors"
	"fmt"
	"syscall"
)

// ErrNone is returned by Open when there is no log.
var ErrNone = errors.New("there is no raft log")

// ErrFull is wrapped by Flush, Rekey and Restart when the disk is full. The log and the
// appended entries are unchanged, so the call may be retried.
var ErrFull = errors.New("the disk is full")

// wrapFull wraps an out-of-space error in ErrFull. need is the space required, in
// bytes.
func wrapFull(err error, need int64) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w, at least %d bytes must be free: %w", ErrFull, need, err)
	}
	return err
}

// damage returns the *seal.DamageError for a file of the log.
func damage(file string, offset int64, format string, args ...any) error {
	return kind().Damage(file, offset, fmt.Errorf(format, args...))
}
