package logbroker

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"skep/api"
	"skep/internal/observe/logstream"
)

// errClosed means that the subscriber has disconnected.
var errClosed = errors.New("subscription closed")

// feed is one node's part of a subscription. The node may need several attempts to publish it.
type feed struct {
	*subscription
	selector *api.LogSelector
	options  *api.LogSubscriptionOptions
	failed   atomic.Bool // the node's stream failed
	restart  bool        // a new attempt is due; guarded by Broker.mu

	mu      sync.Mutex
	attempt int
	cursor  *logstream.Cursor
}

// nextAttempt returns the messages that make the node start or resume publishing.
func (f *feed) nextAttempt() []*api.SubscriptionMessage {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.attempt++; f.attempt == 1 {
		return []*api.SubscriptionMessage{{Id: f.id, Selector: f.selector, Options: f.options}}
	}
	if f.options.GetFollow() {
		f.failed.Store(false)
	}
	// A Docker Engine ignores a known subscription unless it is closed first.
	return []*api.SubscriptionMessage{{Id: f.id, Close: true}, {Id: f.id, Selector: f.selector, Options: f.cursor.Resume()}}
}

func (f *feed) currentAttempt() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.attempt
}

// filter returns the new messages of a batch, or false if its attempt has been superseded.
func (f *feed) filter(in batch) ([]*api.LogMessage, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if in.attempt != f.attempt {
		return nil, false
	}
	return f.cursor.Filter(in.messages), true
}

// deliver blocks until the subscriber takes ownership of the batch.
func (f *feed) deliver(ctx context.Context, in batch) error {
	select {
	case f.batches <- in:
		return nil
	case <-f.finished:
		return errClosed
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// reportFailure records that an attempt failed. With follow, restartFailed retries it. Otherwise
// the subscriber is notified, but only once, so that goroutines cannot pile up behind it.
func (f *feed) reportFailure(node string, attempt int) {
	if attempt != f.currentAttempt() || f.failed.Swap(true) || f.options.GetFollow() {
		return
	}
	select {
	case f.batches <- batch{feed: f, attempt: attempt, node: node, end: streamFailed}:
	case <-f.finished:
	}
}
