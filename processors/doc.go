// Package processors exists for source compatibility only.
//
// Deprecated: Skep does not change GOMAXPROCS or the timer slack. Use
// [runtime.GOMAXPROCS].
package processors

import "runtime"

// All returns runtime.GOMAXPROCS(0).
//
// Deprecated: Use [runtime.GOMAXPROCS].
func All() int { return runtime.GOMAXPROCS(0) }

// SetWideSlack does nothing.
//
// Deprecated: Remove the call.
func SetWideSlack(bool) {}

// ResetSlack does nothing.
//
// Deprecated: Remove the call.
func ResetSlack() {}
