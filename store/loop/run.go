package loop

import (
	"context"
	"errors"
	"time"

	"skep/internal/sys/backoff"
	"skep/model"
)

const (
	initialPause = time.Second // after an unexpected step error
	maxPause     = 30 * time.Second
)

// Run plans dirty keys and runs effects until ctx is done. It then waits for the effects and closes
// the runner.
func (r *Runner) Run(ctx context.Context) error {
	defer r.Close()
	ctx, cancel := context.WithCancel(ctx)
	effects := newEffects(r.store, r.log)
	defer effects.wait()
	defer cancel()
	var pause time.Duration
	retry := backoff.Backoff{Initial: initialPause, Max: maxPause}
	for {
		next, busy, err := r.Step(r.now())
		for _, a := range r.takeEffects() {
			effects.submit(ctx, a)
		}
		switch {
		case err == nil:
			pause = 0
			retry.Reset()
		case errors.As(err, &skippedError{}):
			r.log.Error("control loop skipped writes", "error", err)
		case model.KindOf(err) == model.Unavailable, model.KindOf(err) == model.Exhausted:
			// After lost leadership, a Reset follows re-election. After an oversized step, the next is smaller.
			r.log.Debug("control loop step rejected", "error", err)
		default:
			r.log.Error("control loop step failed", "error", err)
			pause = retry.Next()
		}
		if err := r.await(ctx, next, busy, pause); err != nil {
			return nil
		}
	}
}

// await blocks until the next step is due or ctx is done.
func (r *Runner) await(ctx context.Context, next time.Time, busy bool, pause time.Duration) error {
	if pause > 0 {
		next, busy = r.now().Add(pause), false
	}
	settled := r.Settled()
	if busy && settled == nil {
		return ctx.Err()
	}
	ready := r.Ready()
	if settled != nil || pause > 0 {
		ready = nil // new work must wait
	}
	var due <-chan time.Time
	if !next.IsZero() && settled == nil {
		timer := time.NewTimer(next.Sub(r.now()))
		defer timer.Stop()
		due = timer.C
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-ready:
	case <-settled:
	case <-due:
	}
	return nil
}
