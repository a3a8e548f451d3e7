package logbroker

import (
	"context"
	"sync"
	"time"

	"skep/api"
	"skep/internal/access/rights"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

const (
	// maxFeedsPerNode limits the feeds of one node. Agents, including Docker Engines, publish each
	// on its own stream of the connection that also carries their heartbeats, so this must stay well
	// below rpc.DefaultMaxStreams.
	maxFeedsPerNode = 200
	// followHeadroom is the number of those feeds that never follow a task, so that other reads find room.
	followHeadroom = 16
	// maxReadersPerNode limits the subscriptions that involve one node. Each is entitled to one feed.
	maxReadersPerNode = maxFeedsPerNode
)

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

	mu        sync.Mutex
	feeds     map[string]*feed    // by ID
	mailboxes map[string]*mailbox // nodes with a listener or a reader, by ID
	listeners int
}

// New returns a Broker without subscriptions.
func New(cfg Config) *Broker {
	return &Broker{cfg: cfg, feeds: make(map[string]*feed), mailboxes: make(map[string]*mailbox)}
}

// mailbox holds a node's readers, their feeds, and the stream that announces the feeds.
type mailbox struct {
	readers  map[*subscription]bool
	feeds    map[string]*feed // by ID
	listener *listener        // nil while the node is disconnected
}

// listener is a node's ListenSubscriptions stream.
type listener struct {
	// known holds the IDs of the feeds that the node was told to open, and not yet to close.
	known    map[string]bool
	wake     chan struct{} // signals that the feeds may have changed
	replaced chan struct{} // closed when the node opens another stream
	// dismissed is closed when the node should reconnect to the next leader.
	dismissed chan struct{}
}

// addReader counts s as a reader of a node. It fails at maxReadersPerNode, or at the subscriber's
// share of it. name is the node as errors name it.
func (b *Broker) addReader(s *subscription, node, name string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	mailbox := b.mailbox(node)
	own := 0
	for other := range mailbox.readers {
		if other.account == s.account {
			own++
		}
	}
	const reached = "node %s has reached the limit of %d concurrent log readers%s: close some and try again"
	switch share := rights.Share(maxReadersPerNode); {
	case s.account != "" && own >= share:
		return model.Errorf(model.Exhausted, reached, name, share, " for one user")
	case len(mailbox.readers) >= maxReadersPerNode:
		return model.Errorf(model.Exhausted, reached, name, maxReadersPerNode, "")
	}
	mailbox.readers[s] = true
	return nil
}

// removeReader removes s and its feeds from a node.
func (b *Broker) removeReader(s *subscription, node string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	mailbox := b.mailboxes[node]
	if mailbox == nil {
		return
	}
	for _, f := range mailbox.feeds {
		if f.reader == s {
			b.deleteFeed(f)
		}
	}
	delete(mailbox.readers, s)
	b.prune(node)
}

// makeRoom reports whether s may open another feed on a node. It may revoke a feed for that. b.mu must be held.
func (b *Broker) makeRoom(mailbox *mailbox, s *subscription, follow bool) bool {
	if follow {
		return len(mailbox.feeds) < maxFeedsPerNode-followHeadroom
	}
	if len(mailbox.feeds) < maxFeedsPerNode {
		return true
	}
	held := make(map[*subscription][]*feed)
	for _, f := range mailbox.feeds {
		if f.reader == s && !f.follow {
			return false // s gets its turn when that feed ends
		}
		held[f.reader] = append(held[f.reader], f)
	}
	// Readers that have stalled must not lock out the others.
	most := held[s]
	for _, feeds := range held {
		if len(feeds) > len(most) {
			most = feeds
		}
	}
	b.revoke(most[0])
	return true
}

// openFeed asks a node to publish one task for s, which must be a reader of that node. It returns nil if
// the node has no room, and calls options only otherwise.
func (b *Broker) openFeed(s *subscription, task *api.Task, follow bool, options func() *api.LogSubscriptionOptions) *feed {
	b.mu.Lock()
	defer b.mu.Unlock()
	mailbox := b.mailboxes[task.GetNodeId()]
	if !b.makeRoom(mailbox, s, follow) {
		return nil
	}
	f := &feed{id: b.cfg.NewID(), reader: s, node: task.GetNodeId(), task: task.GetId(), follow: follow, options: model.Shallow(options())}
	f.options.Follow = follow
	f.ctx, f.cancel = context.WithCancel(context.Background())
	b.feeds[f.id] = f
	mailbox.feeds[f.id] = f
	mailbox.notify()
	return f
}

// closeFeed tells a node to stop publishing.
func (b *Broker) closeFeed(f *feed) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.deleteFeed(f)
}

// revoke closes a feed, and has its subscriber continue with a new one. b.mu must be held.
func (b *Broker) revoke(f *feed) {
	b.deleteFeed(f)
	f.revoked.Store(true)
	f.reader.interrupt()
}

// deleteFeed deletes a feed, if it is still open. Like mailbox and prune, it requires b.mu.
func (b *Broker) deleteFeed(f *feed) {
	if b.feeds[f.id] == nil {
		return
	}
	f.cancel()
	delete(b.feeds, f.id)
	delete(b.mailboxes[f.node].feeds, f.id)
	b.mailboxes[f.node].notify()
}

func (b *Broker) mailbox(node string) *mailbox {
	if b.mailboxes[node] == nil {
		b.mailboxes[node] = &mailbox{readers: make(map[*subscription]bool), feeds: make(map[string]*feed)}
	}
	return b.mailboxes[node]
}

// prune deletes an unused mailbox.
func (b *Broker) prune(node string) {
	if mailbox := b.mailboxes[node]; mailbox.listener == nil && len(mailbox.readers) == 0 {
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
	l := &listener{known: make(map[string]bool), wake: make(chan struct{}, 1), replaced: make(chan struct{}), dismissed: make(chan struct{})}
	mailbox.listener = l
	// The streams of the previous session are dead, but a Docker Engine keeps their subscriptions until they are closed.
	for _, f := range mailbox.feeds {
		if f.announced {
			l.known[f.id] = true
			b.revoke(f)
		}
	}
	return l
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

// pending returns the messages that bring l up to date. It returns nil if l has been replaced.
func (b *Broker) pending(node string, l *listener) []*api.SubscriptionMessage {
	b.mu.Lock()
	defer b.mu.Unlock()
	mailbox := b.mailboxes[node]
	if mailbox == nil || mailbox.listener != l {
		return nil
	}
	var messages []*api.SubscriptionMessage
	for id := range l.known {
		if mailbox.feeds[id] == nil {
			messages = append(messages, &api.SubscriptionMessage{Id: id, Close: true})
			delete(l.known, id)
		}
	}
	for id, f := range mailbox.feeds {
		if !f.announced {
			messages = append(messages, &api.SubscriptionMessage{Id: id, Selector: &api.LogSelector{TaskIds: []string{f.task}}, Options: f.options})
			l.known[id] = true
			f.announced = true
		}
	}
	return messages
}

// feed looks up a feed of a node.
func (b *Broker) feed(id, node string) (*feed, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f := b.feeds[id]
	if f == nil {
		return nil, model.Errorf(model.NotFound, "log subscription %s not found: it has been closed", id)
	}
	if f.node != node {
		return nil, model.Errorf(model.Denied, "log subscription %s does not include node %s: publish only to subscriptions received from ListenSubscriptions", id, node)
	}
	return f, nil
}

func errNotLeading() error {
	return model.Errorf(model.Unavailable, "this manager is no longer the leader: try again")
}
