package rpc

import (
	"time"

	"github.com/cespare/xxhash/v2"
)

const (
	// The window grows by spreadPerStream for each stream, up to maxSpread.
	spreadPerStream = 3 * time.Millisecond
	maxSpread       = 1500 * time.Millisecond
	// spreadOffset delays the start of the window, to let a new leader commit its first writes.
	spreadOffset = 100 * time.Millisecond
)

// Spread returns how long to wait before closing a node's stream when n streams must close,
// so that clients do not all reconnect together. All streams of a node get the same delay,
// because losing any of them terminates its session.
func Spread(nodeID string, n int) time.Duration {
	width := min(time.Duration(max(n, 1))*spreadPerStream, maxSpread)
	return min(width, spreadOffset) + time.Duration(xxhash.Sum64String(nodeID)%uint64(width))
}
