package transport

import (
	"context"
	"time"
)

const (
	// throttleRate is how fast a learner is sent what it lacks, in bytes a second.
	throttleRate = 32 << 20
	// throttleMost is how long one connection waits for that in all. A learner that has not caught up by
	// then gets the rest at full speed: the log may grow faster than throttleRate.
	throttleMost = 2 * time.Second
)

// throttle spreads out what was written while a learner took a snapshot. Sent at once, those megabytes
// would have the leader's processors and link for longer than a write may take.
type throttle struct{ waited time.Duration }

// wait returns after the time that a batch of that size has at throttleRate, or when ctx ends.
func (t *throttle) wait(ctx context.Context, bytes int) {
	if bytes < batchBytes/2 || t.waited >= throttleMost { // small batches are of one that keeps up
		return
	}
	d := time.Duration(bytes) * time.Second / throttleRate
	t.waited += d
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
