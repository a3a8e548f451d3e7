package life

import (
	"context"
	"fmt"
	"time"
)

// patience limits every command and every wait. It is far above what any step needs, also on a busy machine.
const patience = 3 * time.Minute

// pause waits for d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// until polls condition until it returns nil. The error has its last objection.
func until(ctx context.Context, what string, condition func() error) error {
	deadline := time.Now().Add(patience)
	for {
		err := condition()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil || time.Now().After(deadline) {
			return fmt.Errorf("gave up waiting until %s: %w", what, err)
		}
		pause(ctx, time.Second)
	}
}
