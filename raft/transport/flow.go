package transport

import (
	"context"
	"sync"
	"time"
)

const (
	// The window, in chunks, grows on acknowledgements faster than fastAck and shrinks on
	// those slower than slowAck. Slow acknowledgements mean that chunks are queuing in the
	// network, where they would delay heartbeats.
	firstWindow, maxWindow = 4, 64
	fastAck, slowAck       = 100 * time.Millisecond, 250 * time.Millisecond
)

// flow is the flow-control window of a snapshot transfer.
type flow struct {
	mu    sync.Mutex
	size  uint64 // of the window, in bytes
	acked uint64
	times []sentAt
	ended bool
	moved chan struct{} // signaled on each acknowledgement
}

// sentAt is the send time of the chunk that ends at offset.
type sentAt struct {
	offset uint64
	at     time.Time
}

// wait returns when a chunk at offset may be sent.
func (f *flow) wait(ctx context.Context, offset uint64) error {
	for {
		f.mu.Lock()
		open := offset < f.acked+f.size
		f.mu.Unlock()
		if open {
			return nil
		}
		select {
		case <-f.moved:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (f *flow) sent(offset uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.times = append(f.times, sentAt{offset, time.Now()})
}

func (f *flow) end() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ended = true
}

// ack records an acknowledgement up to offset and reports whether the whole snapshot is
// acknowledged.
func (f *flow) ack(offset uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.acked = max(f.acked, offset)
	for len(f.times) > 0 && f.times[0].offset <= offset {
		switch took := time.Since(f.times[0].at); {
		case took < fastAck:
			f.size = min(f.size+chunkBytes, maxWindow*chunkBytes)
		case took > slowAck:
			f.size = max(f.size-chunkBytes, chunkBytes)
		}
		f.times = f.times[1:]
	}
	select {
	case f.moved <- struct{}{}:
	default:
	}
	return f.ended && len(f.times) == 0
}
