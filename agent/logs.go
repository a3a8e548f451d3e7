package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/agent/exec"
	"skep/api"
	"skep/internal/service/logstream"
	"skep/model"
)

const (
	// logReadAhead is the number of lines buffered per subscription.
	logReadAhead = 64
	// logBatchBytes is the target size of a published message. The last line may exceed it.
	logBatchBytes = 64 << 10
	// logKeepAlive is how often a reader without output sends an empty message. Finding the tail of a
	// large log can take longer than the manager waits for a silent node.
	logKeepAlive = 2 * time.Second
)

// serveLogs runs a publisher for each log subscription. It returns nil if the manager has no log
// broker, so that the session continues.
func (s *session) serveLogs(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var publishers sync.WaitGroup
	defer publishers.Wait()
	defer cancel()
	cancels := make(map[string]context.CancelFunc)
	stream, err := s.broker.ListenSubscriptions(ctx, &api.ListenSubscriptionsRequest{})
	for err == nil {
		var subscription *api.SubscriptionMessage
		if subscription, err = stream.Recv(); err != nil {
			break
		}
		id := subscription.GetId()
		if end := cancels[id]; end != nil {
			end() // the subscription is closed or restarted
			delete(cancels, id)
		}
		if subscription.GetClose() {
			continue
		}
		wanted, end := context.WithCancel(ctx)
		cancels[id] = end
		publishers.Go(func() {
			if err := s.publish(wanted, subscription); err != nil && wanted.Err() == nil {
				s.agent.cfg.Log.Warn("failed to publish task logs", "node.id", s.agent.cfg.NodeID, "error", err)
			}
		})
	}
	if status.Code(err) == codes.Unimplemented {
		return nil
	}
	return fmt.Errorf("log subscriptions: %w", err)
}

// publish streams the logs of one subscription. A slow subscriber slows down reading.
func (s *session) publish(ctx context.Context, subscription *api.SubscriptionMessage) error {
	var reader sync.WaitGroup
	defer reader.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.broker.PublishLogs(ctx)
	if err != nil {
		return err
	}
	lines, read := make(chan *api.LogMessage, logReadAhead), error(nil)
	reader.Go(func() {
		defer close(lines)
		read = s.agent.supervisor.readLogs(ctx, subscription, func(line *api.LogMessage) error {
			line.Context.NodeId = s.agent.cfg.NodeID
			select {
			case lines <- line:
				return nil
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		})
	})
	send := func(message *api.PublishLogsMessage) error {
		message.SubscriptionId = subscription.GetId()
		return stream.Send(message)
	}
	var keepAlive <-chan time.Time
	if !subscription.GetOptions().GetFollow() { // a followed log may be silent for ever
		keepAlive = time.Tick(logKeepAlive)
	}
	err = sendLines(lines, keepAlive, send)
	switch {
	case err == nil && read != nil:
		return read // omitting Close signals that the logs are incomplete
	case err == nil:
		err = send(&api.PublishLogsMessage{Close: true})
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	_, err = stream.CloseAndRecv() // returns the real error if Send returned io.EOF
	return err
}

// sendLines sends lines until the channel is closed, and an empty message on every keepAlive tick.
func sendLines(lines <-chan *api.LogMessage, keepAlive <-chan time.Time, send func(*api.PublishLogsMessage) error) error {
	for {
		message := &api.PublishLogsMessage{}
		select {
		case line, ok := <-lines:
			if !ok {
				return nil
			}
			message.Messages = batchLines(line, lines)
		case <-keepAlive:
		}
		if err := send(message); err != nil {
			return err
		}
	}
}

// batchLines returns line and the lines already queued after it, up to logBatchBytes.
func batchLines(line *api.LogMessage, lines <-chan *api.LogMessage) []*api.LogMessage {
	batch, size := []*api.LogMessage{line}, proto.Size(line)
	for size < logBatchBytes {
		select {
		case next, ok := <-lines:
			if !ok {
				return batch
			}
			batch, size = append(batch, next), size+proto.Size(next)
		default:
			return batch
		}
	}
	return batch
}

// readLogs sends the output of the selected tasks, in order per task. With Follow it also picks up
// new tasks, until ctx is done or all tasks selected by ID have exited.
func (s *supervisor) readLogs(ctx context.Context, subscription *api.SubscriptionMessage, send func(*api.LogMessage) error) error {
	options, err := logOptions(subscription.GetOptions())
	if err != nil {
		return err
	}
	selector := subscription.GetSelector()
	limit := len(selector.GetTaskIds())
	if len(selector.GetServiceIds())+len(selector.GetNodeIds()) > 0 {
		limit = math.MaxInt
	}
	var group errgroup.Group // no shared context: one failing task must not cancel the others
	reading := make(map[*taskRunner]bool)
	for {
		selected, changed := s.selected(selector)
		for m, task := range selected {
			if !reading[m] {
				taskOptions := options
				group.Go(func() error { return readTask(ctx, m.controller, task, taskOptions, send) })
			}
			reading[m] = true
		}
		options.Tail = 0 // tasks that start later have only new output
		maps.DeleteFunc(reading, func(m *taskRunner, _ bool) bool { return selected[m] == nil })
		if !options.Follow || len(reading) >= limit {
			return group.Wait()
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return group.Wait()
		}
	}
}

// selected returns the started tasks that match selector, and a channel that is closed when that
// set may have changed.
func (s *supervisor) selected(selector *api.LogSelector) (map[*taskRunner]*api.Task, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := make(map[*taskRunner]*api.Task)
	for id, e := range s.tasks {
		if e.runner == nil || e.status().GetState() < api.TaskState_STARTING {
			continue
		}
		if slices.Contains(selector.GetTaskIds(), id) || slices.Contains(selector.GetServiceIds(), e.task.GetServiceId()) ||
			len(selector.GetNodeIds()) > 0 && slices.Contains(selector.GetNodeIds(), e.task.GetNodeId()) {
			found[e.runner] = e.task
		}
	}
	return found, s.changed
}

// readTask sends one task's output, with a notice wherever some is missing.
func readTask(ctx context.Context, controller exec.Controller, task *api.Task, options exec.LogOptions, send func(*api.LogMessage) error) error {
	source := func() *api.LogContext { return &api.LogContext{ServiceId: task.GetServiceId(), TaskId: task.GetId()} }
	fail := func(err error) error {
		if ctx.Err() == nil {
			err = errors.Join(err, send(logstream.Notice(source(), time.Now(), "cannot read logs: "+err.Error())))
		}
		return fmt.Errorf("logs of task %s: %w", task.GetId(), err)
	}
	logger, ok := controller.(exec.Logger)
	if !ok {
		return fail(model.Errorf(model.Precondition, "its runtime does not support logs"))
	}
	started := false
	for m, err := range logger.Logs(ctx, options) {
		switch removed := errors.Is(err, exec.ErrControllerClosed); {
		case removed && started:
			return send(logstream.Notice(source(), time.Now(), "lines may be missing here: the task was removed while its logs were being read"))
		case removed: // like a task that had already left the history
			return nil
		case err != nil:
			return fail(err)
		}
		line := &api.LogMessage{Context: source(), Timestamp: timestamppb.New(m.Time), Stream: m.Stream, Data: m.Data}
		if m.Notice {
			line = logstream.Notice(source(), m.Time, string(m.Data))
		}
		if err := send(line); err != nil {
			return err
		}
		started = true
	}
	return nil
}

// logOptions converts the API's options, in which tail is 0 for all lines and -(n+1) for the last
// n.
func logOptions(o *api.LogSubscriptionOptions) (exec.LogOptions, error) {
	options := exec.LogOptions{Follow: o.GetFollow(), Streams: o.GetStreams()}
	if since := o.GetSince(); since != nil {
		options.Since = since.AsTime()
	}
	const limit = 1 << 30
	switch tail := o.GetTail(); {
	case tail > 0:
		return options, model.Errorf(model.Invalid, "tail is %d: lines are counted from the end", tail)
	case tail == -1:
		options.Tail = -1
	case tail < -1:
		options.Tail = int(min(-(tail + 1), limit))
	}
	return options, nil
}
