//go:build shortstall

package restic

import "time"

// StallLimit is short in the build for the engine tests that wait for it to pass.
const StallLimit = 90 * time.Second
