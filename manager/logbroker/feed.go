package logbroker

import (
	"context"
	"errors"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"skep/api"
)

const (
	// queueBytes limits the output that waits for one subscriber. An engine publishes each line
	// separately, and the queue lets the subscriber send many in one response.
	queueBytes = 256 << 10
	// messageOverhead is the approximate memory use of a message without its data.
	messageOverhead = 256
)

// errClosed means that the subscriber no longer reads a feed.
var errClosed = errors.New("subscription closed")

// subscription connects publishers to one subscriber.
type subscription struct {
	// account identifies the subscriber; see rights.Caller.Account.
	account string
	batches chan batch
	// room is what batches may still take, in bytes. Without room, publishers block.
	room *semaphore.Weighted
	// interrupted signals that a feed has failed or was revoked.
	interrupted chan struct{}
}

// batch is one message from a node's PublishLogs stream.
type batch struct {
	feed     *feed
	messages []*api.LogMessage
	last     bool  // the node has closed the feed
	size     int64 // its part of the subscription's room
}

func newSubscription(account string) *subscription {
	return &subscription{
		account: account, batches: make(chan batch, queueBytes/messageOverhead),
		room: semaphore.NewWeighted(queueBytes), interrupted: make(chan struct{}, 1),
	}
}

func (s *subscription) interrupt() {
	select {
	case s.interrupted <- struct{}{}:
	default:
	}
}

// takeQueued appends the waiting batches to those already received, and frees the room of all.
func (s *subscription) takeQueued(received ...batch) []batch {
	for range len(s.batches) {
		received = append(received, <-s.batches)
	}
	var size int64
	for _, in := range received {
		size += in.size
	}
	s.room.Release(size)
	return received
}

// feed is a node's subscription to one task. It is used for one stream: a retry gets a new ID, because an
// engine cancels a reopened ID when its previous publisher exits.
type feed struct {
	id, node, task string
	reader         *subscription
	follow         bool
	options        *api.LogSubscriptionOptions
	announced      bool // guarded by Broker.mu

	ctx     context.Context // ends when the feed is closed
	cancel  context.CancelFunc
	failed  atomic.Bool // the node's stream has failed
	revoked atomic.Bool // the broker has closed the feed
}

// deliver queues messages for the subscriber. It blocks while the queue is full.
func (f *feed) deliver(messages []*api.LogMessage, last bool) error {
	size := messageOverhead
	for _, m := range messages {
		size += messageOverhead + len(m.GetData())
	}
	in := batch{feed: f, messages: messages, last: last, size: int64(min(size, queueBytes))}
	if f.reader.room.Acquire(f.ctx, in.size) != nil {
		return errClosed
	}
	f.reader.batches <- in // the channel holds as many batches as can have room
	return nil
}

func (f *feed) fail() {
	f.failed.Store(true)
	f.reader.interrupt()
}
