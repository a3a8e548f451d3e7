package loop

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"skep/internal/sys/backoff"
	"skep/store"
)

const (
	initialRetryDelay = 100 * time.Millisecond
	maxRetryDelay     = 30 * time.Second
)

// ErrRefused marks an effect's error as unlikely to clear without an operator's help. The effect is
// retried after 10 seconds to 5 minutes, or immediately if its action changes.
var ErrRefused = errors.New("refused")

// effects runs effects, serially per target.
type effects struct {
	store *store.Store
	log   *slog.Logger
	wg    sync.WaitGroup

	mu   sync.Mutex
	work map[string]*work
}

// work is the running effect of a target and its queued successor, if any.
type work struct {
	current pendingEffect
	next    *pendingEffect
	// superseded is signalled when a different action is queued. It cuts the retry delay short.
	superseded chan struct{}
}

func newEffects(s *store.Store, log *slog.Logger) *effects {
	return &effects{store: s, log: log, work: map[string]*work{}}
}

// submit runs a now, or queues it if its target is busy. It replaces any effect already queued.
func (e *effects) submit(ctx context.Context, a pendingEffect) {
	target, action := a.effect.Key()
	e.mu.Lock()
	defer e.mu.Unlock()
	w, busy := e.work[target]
	if !busy {
		w = &work{current: a, superseded: make(chan struct{}, 1)}
		e.work[target] = w
		e.wg.Go(func() { e.run(ctx, target, w) })
		return
	}
	w.next = &a
	if _, current := w.current.effect.Key(); action != current {
		select {
		case w.superseded <- struct{}{}:
		default:
		}
	}
}

func (e *effects) run(ctx context.Context, target string, w *work) {
	retry := backoff.Backoff{Initial: initialRetryDelay, Max: maxRetryDelay}
	refused := backoff.Backoff{Initial: 10 * time.Second, Max: 5 * time.Minute}
	for {
		err := e.do(ctx, w.current) // only this goroutine writes w.current
		if err == nil {
			retry.Reset()
			refused.Reset()
		} else if ctx.Err() == nil {
			delay := retry.Next()
			if errors.Is(err, ErrRefused) {
				delay = refused.Next()
			}
			e.log.Warn("effect failed; retrying", "effect", target, "after", delay, "error", err)
			select {
			case <-time.After(delay):
			case <-w.superseded:
			case <-ctx.Done():
			}
		}
		e.mu.Lock()
		if ctx.Err() != nil || err == nil && w.next == nil {
			delete(e.work, target)
			e.mu.Unlock()
			return
		}
		if w.next != nil {
			_, prev := w.current.effect.Key()
			if _, next := w.next.effect.Key(); next != prev {
				retry.Reset()
				refused.Reset()
			}
			w.current, w.next = *w.next, nil
			select {
			case <-w.superseded:
			default:
			}
		}
		e.mu.Unlock()
	}
}

func (e *effects) do(ctx context.Context, a pendingEffect) error {
	if a.after == nil || a.after.Wait(ctx) == nil {
		return a.effect.Do(ctx, e.store)
	}
	return nil // the step was not committed, and the loops will be reset
}

// wait blocks until all effects have returned. Cancel their context first.
func (e *effects) wait() { e.wg.Wait() }
