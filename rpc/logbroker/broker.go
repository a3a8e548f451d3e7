package logbroker

import (
	"sync"
	"time"

	"skep/api"
	"skep/internal/access"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

// maxFeedsPerNode limits the subscriptions that involve one node. Agents, including Docker
// Engines, publish each on its own stream of the connection that also carries their heartbeats,
// so this must stay well below rpc.DefaultMaxStreams.
const maxFeedsPerNode = 200

// Config configures a Broker. All fields are required.
type Config struct {
	Store *store.Store
	// Leading reports whether this manager is the leader. The channel is closed when that
	// changes.
	Leading func() (bool, <-chan struct{})
	// NewID generates subscription IDs.
	NewID func() string
}

// Broker implements api.LogsServer and api.LogBrokerServer.
type Broker struct {
	api.UnimplementedLogsServer
	api.UnimplementedLogBrokerServer
	cfg Config

	mu            sync.Mutex
	subscriptions map[string]*subscription
	mailboxes     map[string]*mailbox // nodes with a listener or a feed, by ID
	listeners     int
}

// New returns a Broker without subscriptions.
func New(cfg Config) *Broker {
	return &Broker{cfg: cfg, subscriptions: make(map[string]*subscription), mailboxes: make(map[string]*mailbox)}
}

// subscription connects publishers to one subscriber.
type subscription struct {
	id string
	// account identifies the subscriber; see access.Caller.Account.
	account string
	// batches is unbuffered, so that a slow subscriber blocks its publishers.
	batches  chan batch
	finished chan struct{} // closed when the subscriber disconnects
}

// batch is one message from a node's PublishLogs stream.
type batch struct {
	feed     *feed
	attempt  int
	node     string
	messages []*api.LogMessage
	end      streamState
}

type streamState uint8

const (
	streamOpen streamState = iota
	streamFinished
	streamFailed
)

// mailbox holds a node's feeds and the stream that announces them.
type mailbox struct {
	feeds    map[string]*feed // by subscription ID
	listener *listener        // nil while the node is disconnected
}

// listener is a node's ListenSubscriptions stream.
type listener struct {
	wake     chan struct{} // signals that the feeds may have changed
	replaced chan struct{} // closed when the node opens another stream
	// dismissed is closed when the node should reconnect to the next leader.
	dismissed chan struct{}
}

// open registers a subscription. The caller must close it.
func (b *Broker) open(account string) *subscription {
	s := &subscription{id: b.cfg.NewID(), account: account, batches: make(chan batch), finished: make(chan struct{})}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.subscriptions[s.id] = s
	return s
}

func (b *Broker) close(s *subscription, nodes map[string]*nodeProgress) {
	close(s.finished)
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.subscriptions, s.id)
	for node := range nodes {
		b.removeFeed(s, node)
	}
}

// addFeed asks a node to publish for a subscription. It fails at maxFeedsPerNode, or at the subscriber's
// share of it. name is the node as errors name it.
func (b *Broker) addFeed(node, name string, f *feed) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	mailbox := b.mailbox(node)
	own := 0
	for _, other := range mailbox.feeds {
		if other.account == f.account {
			own++
		}
	}
	const reached = "node %s has reached the limit of %d concurrent log readers%s: close some and try again"
	switch share := access.Share(maxFeedsPerNode); {
	case f.account != "" && own >= share:
		return model.Errorf(model.Exhausted, reached, name, share, " for one user")
	case len(mailbox.feeds) >= maxFeedsPerNode:
		return model.Errorf(model.Exhausted, reached, name, maxFeedsPerNode, "")
	}
	mailbox.feeds[f.id] = f
	mailbox.notify()
	return nil
}

// restartFailed asks a node to publish again if its stream for s has failed.
func (b *Broker) restartFailed(s *subscription, node string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	mailbox := b.mailboxes[node]
	if mailbox == nil {
		return
	}
	if f := mailbox.feeds[s.id]; f != nil && f.failed.Load() {
		f.restart = true
		mailbox.notify()
	}
}

// release removes one node from a subscription.
func (b *Broker) release(s *subscription, node string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.removeFeed(s, node)
}

// removeFeed deletes a feed, if it exists. Like mailbox and prune, it requires b.mu.
func (b *Broker) removeFeed(s *subscription, node string) {
	if mailbox := b.mailboxes[node]; mailbox != nil && mailbox.feeds[s.id] != nil {
		delete(mailbox.feeds, s.id)
		mailbox.notify()
		b.prune(node)
	}
}

func (b *Broker) mailbox(node string) *mailbox {
	if b.mailboxes[node] == nil {
		b.mailboxes[node] = &mailbox{feeds: make(map[string]*feed)}
	}
	return b.mailboxes[node]
}

// prune deletes an unused mailbox.
func (b *Broker) prune(node string) {
	if mailbox := b.mailboxes[node]; mailbox.listener == nil && len(mailbox.feeds) == 0 {
		delete(b.mailboxes, node)
	}
}

// notify wakes the node's listener.
func (m *mailbox) notify() {
	if m.listener == nil {
		return
	}
	select {
	case m.listener.wake <- struct{}{}:
	default:
	}
}

// addListener registers a node's stream, replacing any previous one.
func (b *Broker) addListener(node string) *listener {
	b.mu.Lock()
	defer b.mu.Unlock()
	mailbox := b.mailbox(node)
	if mailbox.listener != nil {
		close(mailbox.listener.replaced)
	} else {
		b.listeners++
	}
	mailbox.listener = &listener{wake: make(chan struct{}, 1), replaced: make(chan struct{}), dismissed: make(chan struct{})}
	return mailbox.listener
}

// CloseListeners closes all listeners. Call it after losing leadership. It uses the same staggered
// delays as the dispatcher, because agents drop their session when this stream fails.
func (b *Broker) CloseListeners() {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := b.listeners
	for node, mailbox := range b.mailboxes {
		if l := mailbox.listener; l != nil {
			time.AfterFunc(rpc.Spread(node, all), func() { close(l.dismissed) })
			b.detach(node)
		}
	}
}

func (b *Broker) removeListener(node string, l *listener) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if mailbox := b.mailboxes[node]; mailbox != nil && mailbox.listener == l {
		b.detach(node)
	}
}

// detach removes a node's listener. b.mu must be held.
func (b *Broker) detach(node string) {
	b.mailboxes[node].listener = nil
	b.listeners--
	b.prune(node)
}

// listens reports whether the node has a listener.
func (b *Broker) listens(node string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mailboxes[node] != nil && b.mailboxes[node].listener != nil
}

// pending returns the messages that bring l up to date, and updates announced. It returns
// nil if l has been replaced.
func (b *Broker) pending(node string, l *listener, announced map[string]bool) []*api.SubscriptionMessage {
	b.mu.Lock()
	defer b.mu.Unlock()
	mailbox := b.mailboxes[node]
	if mailbox == nil || mailbox.listener != l {
		return nil
	}
	feeds := mailbox.feeds
	var messages []*api.SubscriptionMessage
	for id := range announced {
		if feeds[id] == nil {
			messages = append(messages, &api.SubscriptionMessage{Id: id, Close: true})
			delete(announced, id)
		}
	}
	for id, f := range feeds {
		if !announced[id] || f.restart {
			messages = append(messages, f.nextAttempt()...)
			announced[id], f.restart = true, false
		}
	}
	return messages
}

// feed looks up a node's feed for a subscription.
func (b *Broker) feed(id, node string) (*feed, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.subscriptions[id] == nil {
		return nil, model.Errorf(model.NotFound, "log subscription %s not found: the subscriber has disconnected", id)
	}
	if mailbox := b.mailboxes[node]; mailbox != nil && mailbox.feeds[id] != nil {
		return mailbox.feeds[id], nil
	}
	return nil, model.Errorf(model.Denied, "log subscription %s does not include node %s: publish only to subscriptions received from ListenSubscriptions", id, node)
}

func errNotLeading() error {
	return model.Errorf(model.Unavailable, "this manager is no longer the leader: try again")
}
