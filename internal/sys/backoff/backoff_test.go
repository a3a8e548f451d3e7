package backoff

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelaysDoubleUpToMax(t *testing.T) {
	t.Parallel()
	for jitter, want := range map[float64][]time.Duration{
		0:   {100, 200, 400, 500, 500},
		0.5: {75, 150, 300, 375, 375},
	} {
		b := Backoff{Initial: 100, Max: 500, Jitter: jitter, Rand: func() float64 { return 0.5 }}
		for range 2 {
			got := []time.Duration{b.Next(), b.Next(), b.Next(), b.Next(), b.Next()}
			if !slices.Equal(got, want) {
				t.Errorf("jitter %v: got %v, want %v", jitter, got, want)
			}
			b.Reset()
		}
	}
}

func TestWaitReturnsWhenTheContextExpires(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		b := Backoff{Initial: time.Second, Max: time.Minute}
		if err := b.Wait(ctx); err != nil {
			t.Fatalf("first wait: %v", err)
		}
		if err := b.Wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("second wait: got %v, want DeadlineExceeded", err)
		}
	})
}
