package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Backoff is a sequence of delays that doubles from Initial up to Max.
// It is not safe for concurrent use.
type Backoff struct {
	Initial, Max time.Duration
	// Jitter is the largest fraction, from 0 to 1, by which a delay is randomly
	// shortened. It keeps clients that failed together from retrying together.
	Jitter float64
	// Rand returns a number in [0, 1). The default is rand.Float64.
	Rand func() float64

	last time.Duration // before jitter
}

// Next returns the delay before the next attempt.
func (b *Backoff) Next() time.Duration {
	b.last = min(max(2*b.last, b.Initial), b.Max)
	random := b.Rand
	if random == nil {
		random = rand.Float64
	}
	return b.last - time.Duration(b.Jitter*random()*float64(b.last))
}

// Reset restarts the sequence at Initial.
func (b *Backoff) Reset() { b.last = 0 }

// Wait sleeps for the next delay. It returns ctx.Err() if ctx is done first.
func (b *Backoff) Wait(ctx context.Context) error {
	select {
	case <-time.After(b.Next()):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
