package raft

import (
	"context"
	"sync"
)

// mailbox is a queue with non-blocking producers and one consumer. It has no bound of
// its own; raft limits the data in flight.
type mailbox[T any] struct {
	mu    sync.Mutex
	items []T
	ready chan struct{}
}

func newMailbox[T any]() *mailbox[T] { return &mailbox[T]{ready: make(chan struct{}, 1)} }

// put adds items and wakes the consumer.
func (m *mailbox[T]) put(items ...T) {
	m.add(items...)
	m.wake()
}

// add adds items without waking the consumer.
func (m *mailbox[T]) add(items ...T) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.items = append(m.items, items...)
}

func (m *mailbox[T]) wake() {
	select {
	case m.ready <- struct{}{}:
	default:
	}
}

// take removes and returns all items, in order.
func (m *mailbox[T]) take() []T {
	m.mu.Lock()
	defer m.mu.Unlock()
	items := m.items
	m.items = nil
	return items
}

// wait blocks until woken and returns all items. It returns false if ctx is done.
func (m *mailbox[T]) wait(ctx context.Context) ([]T, bool) {
	select {
	case <-m.ready:
		return m.take(), ctx.Err() == nil
	case <-ctx.Done():
		return nil, false
	}
}
