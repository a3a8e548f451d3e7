package transport

import (
	"context"
	"time"
)

const (
	// throttleRate is how fast a learner is sent what it lacks, in bytes a second.
	throttleRate = 32 << 20
	// throttleMost is how long one connection waits for that in all. A learner that has not caught up by
	// then is sent all that it takes: the log may grow faster than throttleRate.
	throttleMost = 2 * time.Second
)

// throttle spreads out what was written while a learner took a snapshot. Sent at once, those megabytes
// would have the leader's processors and link for longer than a write may take.
type throttle struct{ waited time.Duration }

// sent waits for as long as a batch of that size is to take, or until ctx ends.
func (t *throttle) sent(ctx context.Context, bytes int) {
	if bytes < batchBytes/2 || t.waited >= throttleMost { // small batches are of one that keeps up
		return
	}
	wait := time.Duration(bytes) * time.Second / throttleRate
	t.waited += wait
	select {
	case <-time.After(wait):
	case <-ctx.Done():
	}
}
