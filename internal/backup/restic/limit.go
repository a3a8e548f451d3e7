//go:build !shortstall

package restic

import "time"

// StallLimit is how long restic or a backup command may make no progress.
const StallLimit = 15 * time.Minute
