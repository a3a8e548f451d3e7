package logbroker

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/internal/access/redact"
	"skep/internal/access/rights"
	"skep/internal/service/logstream"
	"skep/model"
	"skep/store"
)

const (
	// maxPendingChanges is the size of a subscription's queue of task changes.
	maxPendingChanges = 1000
	// tickInterval is how often timeouts are checked.
	tickInterval = time.Second
)

// SubscribeLogs streams the output of the selected tasks.
func (b *Broker) SubscribeLogs(request *api.SubscribeLogsRequest, stream grpc.ServerStreamingServer[api.SubscribeLogsMessage]) error {
	selector, options := request.GetSelector(), request.GetOptions()
	if err := check(selector, options); err != nil {
		return err
	}
	if options == nil {
		options = &api.LogSubscriptionOptions{} // Docker Engines require non-nil options
	}
	leading, changed := b.cfg.Leading()
	if !leading {
		return errNotLeading()
	}
	snapshot, changes := b.watch(selector, options.GetFollow())
	defer changes.Close()
	t, err := newTracker(time.Now(), snapshot, selector, options.GetFollow())
	if err != nil {
		return err
	}
	if options.GetFollow() && options.GetTail() == logstream.TailNone {
		t.skipEnded()
	}
	r := &subscriber{
		Broker: b, subscription: newSubscription(rights.From(stream.Context()).Account()),
		stream: stream, options: options, began: time.Now(), tracker: t, sources: make(map[string]*source),
	}
	defer r.leaveNodes()
	if err := r.syncFeeds(); err != nil {
		return err
	}
	// The header tells clients and forwarding managers that the tail has been applied, so that
	// repeating the request could lose lines.
	if err := stream.SendHeader(nil); err != nil {
		return err
	}
	return r.run(stream.Context(), changes, changed)
}

// check validates a request.
func check(selector *api.LogSelector, options *api.LogSubscriptionOptions) error {
	if len(selector.GetServiceIds())+len(selector.GetNodeIds())+len(selector.GetTaskIds()) == 0 {
		return model.Errorf(model.Invalid, "the selector is empty: specify services, nodes or tasks")
	}
	if err := model.CheckWellFormed("options", options); err != nil {
		return err
	}
	if options.GetTail() > 0 {
		return model.Errorf(model.Invalid, "tail is %d, but positive values are not supported: use -(N+1) for the last N lines, or 0 for all", options.GetTail())
	}
	if since := options.GetSince(); since != nil && !since.IsValid() {
		return model.Errorf(model.Invalid, "since is not a valid timestamp: its seconds or nanoseconds are out of range")
	}
	return nil
}

// watch returns a snapshot and, with follow, subscribes to changes of the selected tasks.
func (b *Broker) watch(selector *api.LogSelector, follow bool) (*store.Snapshot, *store.Subscription) {
	var keys []store.Key
	if follow {
		for _, id := range selector.GetServiceIds() {
			keys = append(keys, store.ServiceTasks(id))
		}
		for _, id := range selector.GetTaskIds() {
			keys = append(keys, store.ObjectKey(store.KindTask, id))
		}
		for _, id := range selector.GetNodeIds() {
			keys = append(keys, store.NodeTasks(id))
		}
	}
	return b.cfg.Store.SubscribeWhere(affectsLogs, maxPendingChanges, keys...)
}

// affectsLogs reports whether a task was created, deleted or assigned, has reached its node, or has ended.
func affectsLogs(c store.Change) bool {
	before, _ := c.Old.(*api.Task)
	after, _ := c.New.(*api.Task)
	if before == nil || after == nil {
		return true
	}
	return before.GetNodeId() != after.GetNodeId() || reachedNode(before) != reachedNode(after) || hasEnded(before) != hasEnded(after)
}

// subscriber is the state of one SubscribeLogs call.
type subscriber struct {
	*Broker
	*subscription
	stream  grpc.ServerStreamingServer[api.SubscribeLogsMessage]
	options *api.LogSubscriptionOptions
	began   time.Time
	tracker *tracker
	sources map[string]*source // by task ID
	// blocked is the total time spent in Send. It does not count towards node timeouts.
	blocked time.Duration
}

// source is what has been delivered of one task's log. That may take several feeds.
type source struct {
	feed   *feed // nil between two feeds
	cursor *logstream.Cursor
	// lastNotice is the text of the last delivered message, if that was a notice.
	lastNotice string
}

func (s *subscriber) now() time.Time { return time.Now().Add(-s.blocked) }

func (s *subscriber) run(ctx context.Context, changes *store.Subscription, changed <-chan struct{}) error {
	ticks := time.NewTicker(tickInterval)
	defer ticks.Stop()
	for {
		if err := s.syncFeeds(); err != nil {
			return err
		}
		if err := s.send(s.tracker.takeNotices()); err != nil {
			return err
		}
		if s.tracker.done() {
			if missing := s.tracker.incomplete(); missing != "" {
				return status.Error(codes.Unknown, missing) // same code as SwarmKit
			}
			return nil
		}
		var err error
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-changed:
			return errNotLeading()
		case in := <-s.batches:
			err = s.forward(s.takeQueued(in))
		case <-s.interrupted:
			err = s.handleInterruptions()
		case <-changes.Ready():
			if _, overflowed := changes.Take(); overflowed {
				changes.Resync()
			}
			s.tracker.sync(s.now(), s.cfg.Store.Read())
		case <-ticks.C:
			err = s.forward(s.takeQueued()) // a node whose output is queued is not silent
			s.tracker.tick(s.now(), s.listens)
		}
		if err != nil {
			return err
		}
	}
}

// syncFeeds opens and closes feeds as the tracker decides.
func (s *subscriber) syncFeeds() error {
	for _, node := range s.tracker.takeNewNodes() {
		if err := s.addReader(s.subscription, node.id, node.name); err != nil {
			return err
		}
	}
	s.tracker.schedule(s.now(), s)
	return nil
}

func (s *subscriber) leaveNodes() {
	for node := range s.tracker.nodes {
		s.removeReader(s.subscription, node)
	}
}

// start implements feeds.
func (s *subscriber) start(r *reading, follow bool) bool {
	id := r.task.GetId()
	f := s.openFeed(s.subscription, r.task, follow, func() *api.LogSubscriptionOptions { return s.nextOptions(r) })
	if f == nil {
		return false
	}
	s.sources[id].feed = f
	return true
}

// nextOptions returns the options of a task's next feed, which continues after what has been delivered.
func (s *subscriber) nextOptions(r *reading) *api.LogSubscriptionOptions {
	id := r.task.GetId()
	if source := s.sources[id]; source != nil {
		return source.cursor.ResumeTask(id)
	}
	options := model.Shallow(s.options)
	if r.onlyNewOutput {
		options.Tail = 0
	}
	s.sources[id] = &source{cursor: logstream.NewCursor(options, s.began)}
	return options
}

// stop implements feeds.
func (s *subscriber) stop(r *reading) {
	id := r.task.GetId()
	if source := s.sources[id]; source != nil && source.feed != nil {
		s.closeFeed(source.feed)
		source.feed = nil
	}
	if r.finished {
		delete(s.sources, id)
	}
}

// handleInterruptions tells the tracker which feeds have failed or were revoked.
func (s *subscriber) handleInterruptions() error {
	var failed, revoked []string
	for id, source := range s.sources {
		switch f := source.feed; {
		case f == nil:
		case f.revoked.Load():
			revoked = append(revoked, id)
		case f.failed.Swap(false):
			failed = append(failed, id)
		}
	}
	// What those feeds delivered before is in the queue by now.
	if err := s.forward(s.takeQueued()); err != nil {
		return err
	}
	for _, id := range failed {
		s.tracker.failed(s.now(), id)
	}
	for _, id := range revoked {
		s.tracker.revoked(id)
	}
	return nil
}

// send blocks while the client is not reading.
func (s *subscriber) send(messages []*api.LogMessage) error {
	if len(messages) == 0 {
		return nil
	}
	if logstream.HidesCredentials(s.stream.Context()) {
		messages = withoutCredentials(s.cfg.Store.Read(), messages)
	}
	began := time.Now()
	err := s.stream.Send(&api.SubscribeLogsMessage{Messages: messages})
	s.blocked += time.Since(began)
	return err
}

// withoutCredentials returns copies of messages in which the credentials of their services are hidden.
func withoutCredentials(s *store.Snapshot, messages []*api.LogMessage) []*api.LogMessage {
	finder := redact.NewFinder(s)
	credentials := map[string]redact.Values{} // by service ID
	hidden := make([]*api.LogMessage, len(messages))
	for i, m := range messages {
		id := m.GetContext().GetServiceId()
		if credentials[id] == nil {
			credentials[id] = finder.Service(id).Credentials()
		}
		hidden[i] = model.Shallow(m)
		hidden[i].Data = []byte(credentials[id].Text(string(m.GetData())))
	}
	return hidden
}

// forward sends the new messages of batches in one response, and updates the tracker.
func (s *subscriber) forward(batches []batch) error {
	var messages []*api.LogMessage
	now := s.now()
	for _, in := range batches {
		source := s.sources[in.feed.task]
		if source == nil || source.feed != in.feed {
			continue // a later feed repeats these messages
		}
		for _, m := range source.cursor.Filter(in.messages) {
			if s.wants(m) && !source.repeatsNotice(m) {
				messages = append(messages, m)
			}
		}
		s.tracker.received(now, in.feed.task)
		if in.last {
			s.tracker.closed(now, in.feed.task)
		}
	}
	return s.send(messages)
}

// wants reports whether m belongs to a requested stream. Docker Engines ignore that option.
func (s *subscriber) wants(m *api.LogMessage) bool {
	streams := s.options.GetStreams()
	return len(streams) == 0 || slices.Contains(streams, m.GetStream()) || logstream.IsNotice(m)
}

// repeatsNotice records m, and reports whether it is the same notice as the previous message. A node that
// cannot read a log says so again at each retry.
func (s *source) repeatsNotice(m *api.LogMessage) bool {
	previous := s.lastNotice
	s.lastNotice = ""
	if logstream.IsNotice(m) {
		s.lastNotice = string(m.GetData())
	}
	return previous != "" && previous == s.lastNotice
}
