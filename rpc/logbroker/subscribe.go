package logbroker

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/control/dispatch"
	"skep/internal/access"
	"skep/internal/observe/logstream"
	"skep/internal/observe/redact"
	"skep/model"
	"skep/store"
)

const (
	// maxPendingChanges is the size of a subscription's queue of task changes.
	maxPendingChanges = 1000
	// tickInterval is how often timeouts are checked.
	tickInterval = time.Second
	// restartInterval is how often the failed feeds of a follower are retried.
	restartInterval = 5 * time.Second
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
	account := access.From(stream.Context()).Account()
	r := &subscriber{Broker: b, subscription: b.open(account), stream: stream, selector: selector, options: options}
	var err error
	if r.tracker, err = newTracker(time.Now(), snapshot, selector, options.GetFollow()); err != nil {
		b.close(r.subscription, nil)
		return err
	}
	defer func() { b.close(r.subscription, r.tracker.nodes) }()
	if err := r.syncFeeds(options); err != nil {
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
	}
	return b.cfg.Store.SubscribeWhere(dispatch.AffectsAssignments, maxPendingChanges, keys...)
}

// subscriber is the state of one SubscribeLogs call.
type subscriber struct {
	*Broker
	*subscription
	stream   grpc.ServerStreamingServer[api.SubscribeLogsMessage]
	selector *api.LogSelector
	options  *api.LogSubscriptionOptions
	tracker  *tracker
	// blocked is the total time spent in Send. It does not count towards node timeouts.
	blocked time.Duration
}

func (s *subscriber) now() time.Time { return time.Now().Add(-s.blocked) }

func (s *subscriber) run(ctx context.Context, changes *store.Subscription, changed <-chan struct{}) error {
	ticks := time.NewTicker(tickInterval)
	defer ticks.Stop()
	var restarts <-chan time.Time
	if s.options.GetFollow() {
		restarts = time.Tick(restartInterval)
	}
	// Nodes added from now on have only new output, which the tail must not cut.
	untailed := model.Shallow(s.options)
	untailed.Tail = 0
	for {
		if err := s.syncFeeds(untailed); err != nil {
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
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-changed:
			return errNotLeading()
		case in := <-s.batches:
			if err := s.forward(in); err != nil {
				return err
			}
		case <-changes.Ready():
			s.follow(changes)
		case <-restarts:
			for node := range s.tracker.nodes {
				s.restartFailed(s.subscription, node)
			}
		case <-ticks.C:
			s.tracker.tick(s.now(), s.listens)
		}
	}
}

// syncFeeds adds and removes feeds to match the tracker.
func (s *subscriber) syncFeeds(options *api.LogSubscriptionOptions) error {
	for _, node := range s.tracker.changed {
		progress := s.tracker.nodes[node]
		if progress.finished {
			s.release(s.subscription, node)
			continue
		}
		selector := s.selector
		if !s.options.GetFollow() {
			selector = &api.LogSelector{TaskIds: progress.tasks}
		}
		cursor := logstream.NewCursor(options, time.Now())
		f := &feed{subscription: s.subscription, selector: selector, options: options, cursor: cursor}
		if err := s.addFeed(node, progress.name, f); err != nil {
			return err
		}
	}
	s.tracker.changed = nil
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

// forward sends the new messages of a batch and updates the tracker.
func (s *subscriber) forward(in batch) error {
	messages, current := in.feed.filter(in)
	if !current {
		return nil
	}
	s.tracker.received(s.now(), in.node)
	if streams := s.options.GetStreams(); len(streams) > 0 { // Docker Engines ignore this option
		messages = slices.DeleteFunc(messages, func(m *api.LogMessage) bool {
			return !slices.Contains(streams, m.GetStream()) && !logstream.IsNotice(m)
		})
	}
	if err := s.send(messages); err != nil {
		return err
	}
	switch in.end {
	case streamFinished:
		s.tracker.closed(in.node)
	case streamFailed:
		s.tracker.lost(in.node)
	case streamOpen:
	}
	return nil
}

// follow applies task changes to the tracker.
func (s *subscriber) follow(changes *store.Subscription) {
	commits, resync := changes.Take()
	if resync {
		snapshot := changes.Resync()
		for _, id := range s.selector.GetServiceIds() {
			for task := range snapshot.TasksOf(id) {
				s.tracker.change(s.now(), snapshot, store.Change{Kind: store.KindTask, New: task})
			}
		}
		for _, id := range s.selector.GetTaskIds() {
			change := store.Change{Kind: store.KindTask, Old: &api.Task{Id: id}}
			if task, ok := snapshot.Tasks.Get(id); ok {
				change.New = task
			}
			s.tracker.change(s.now(), snapshot, change)
		}
		return
	}
	snapshot := s.cfg.Store.Read()
	for _, commit := range commits {
		for _, change := range commit.Changes {
			s.tracker.change(s.now(), snapshot, change)
		}
	}
}
