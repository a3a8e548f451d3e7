package exec

import (
	"context"
	"sync"
)

// Lifetime cancels a Controller's operations when the controller is closed. The zero value is
// ready to use.
type Lifetime struct {
	mu     sync.Mutex
	closed bool
	next   int
	verbs  map[int]context.CancelCauseFunc
}

// Enter registers an operation. The caller must call leave when it finishes. End cancels the
// returned context with cause ErrControllerClosed; after End, Enter returns that error.
func (l *Lifetime) Enter(ctx context.Context) (verb context.Context, leave func(), err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, nil, ErrControllerClosed
	}
	if err := context.Cause(ctx); err != nil {
		return nil, nil, err
	}
	verb, cancel := context.WithCancelCause(ctx)
	if l.verbs == nil {
		l.verbs = make(map[int]context.CancelCauseFunc)
	}
	l.next++
	n := l.next
	l.verbs[n] = cancel
	return verb, func() {
		cancel(nil)
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.verbs, n)
	}, nil
}

// End cancels all operations without waiting for them.
func (l *Lifetime) End() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for _, cancel := range l.verbs {
		cancel(ErrControllerClosed)
	}
}
