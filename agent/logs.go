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

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/agent/exec"
	"skep/api"
	"skep/model"
)

const (
	// ahead is how many lines are read before those that are on their way to a reader.
	ahead = 64
	// atOnce is how many bytes of lines go together in one message, give or take a line.
	atOnce = 64 << 10
)

// serveLogs publishes what tasks write for those who want to read it. A manager without a log
// broker is no reason to end the session.
func (s *session) serveLogs(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var publishers sync.WaitGroup
	defer publishers.Wait()
	defer cancel()
	ends := make(map[string]context.CancelFunc)
	stream, err := s.broker.ListenSubscriptions(ctx, &api.ListenSubscriptionsRequest{})
	for err == nil {
		var subscription *api.SubscriptionMessage
		if subscription, err = stream.Recv(); err != nil {
			break
		}
		id := subscription.GetId()
		if end := ends[id]; end != nil {
			end() // it is over, or begins anew
			delete(ends, id)
		}
		if subscription.GetClose() {
			continue
		}
		wanted, end := context.WithCancel(ctx)
		ends[id] = end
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

// publish sends what one subscription asks for. No more is read than its reader takes.
func (s *session) publish(ctx context.Context, subscription *api.SubscriptionMessage) error {
	var reader sync.WaitGroup
	defer reader.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.broker.PublishLogs(ctx)
	if err != nil {
		return err
	}
	lines, read := make(chan *api.LogMessage, ahead), error(nil)
	reader.Go(func() {
		defer close(lines)
		read = s.agent.worker.readLogs(ctx, subscription, func(line *api.LogMessage) error {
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
	for line := range lines {
		if err = send(&api.PublishLogsMessage{Messages: gather(line, lines)}); err != nil {
			break
		}
	}
	switch {
	case err == nil && read != nil:
		return read // and no close: the reader is told that this was not all
	case err == nil:
		err = send(&api.PublishLogsMessage{Close: true})
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	_, err = stream.CloseAndRecv() // it tells why the stream ended, if that was before all was sent
	return err
}

// gather returns a line and those that wait behind it.
func gather(line *api.LogMessage, lines <-chan *api.LogMessage) []*api.LogMessage {
	gathered, size := []*api.LogMessage{line}, len(line.GetData())
	for size < atOnce {
		select {
		case next, ok := <-lines:
			if !ok {
				return gathered
			}
			gathered, size = append(gathered, next), size+len(next.GetData())
		default:
			return gathered
		}
	}
	return gathered
}

// readLogs hands over what the tasks wrote that a subscription selects, each in its order. With
// follow it goes on with tasks that come, until ctx ends or all have ended that the subscription names.
func (w *worker) readLogs(ctx context.Context, subscription *api.SubscriptionMessage, send func(*api.LogMessage) error) error {
	options, err := logOptions(subscription.GetOptions())
	if err != nil {
		return err
	}
	selector := subscription.GetSelector()
	most := len(selector.GetTaskIds())
	if len(selector.GetServiceIds())+len(selector.GetNodeIds()) > 0 {
		most = math.MaxInt
	}
	var group errgroup.Group // of which one may fail, and the others go on
	reading := make(map[*machine]bool)
	for {
		selected, changed := w.selected(selector)
		for m, task := range selected {
			if !reading[m] {
				group.Go(func() error { return readTask(ctx, m.controller, task, options, send) })
			}
			reading[m] = true
		}
		maps.DeleteFunc(reading, func(m *machine, _ bool) bool { return selected[m] == nil })
		if !options.Follow || len(reading) >= most {
			return group.Wait()
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return group.Wait()
		}
	}
}

// selected returns the tasks of a selector that may have written something, and a channel that is
// closed when there may be others.
func (w *worker) selected(selector *api.LogSelector) (map[*machine]*api.Task, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	found := make(map[*machine]*api.Task)
	for id, e := range w.tasks {
		if e.machine == nil || e.status().GetState() < api.TaskState_STARTING {
			continue
		}
		if slices.Contains(selector.GetTaskIds(), id) || slices.Contains(selector.GetServiceIds(), e.task.GetServiceId()) ||
			len(selector.GetNodeIds()) > 0 && slices.Contains(selector.GetNodeIds(), e.task.GetNodeId()) {
			found[e.machine] = e.task
		}
	}
	return found, w.changed
}

func readTask(ctx context.Context, controller exec.Controller, task *api.Task, options exec.LogOptions, send func(*api.LogMessage) error) error {
	logger, ok := controller.(exec.Logger)
	if !ok {
		return model.Errorf(model.Precondition, "logs of task %s: its runtime does not support logs", task.GetId())
	}
	for m, err := range logger.Logs(ctx, options) {
		if errors.Is(err, exec.ErrControllerClosed) {
			return nil // the task was removed, with all it wrote
		}
		if err != nil {
			return fmt.Errorf("logs of task %s: %w", task.GetId(), err)
		}
		err := send(&api.LogMessage{
			Context:   &api.LogContext{ServiceId: task.GetServiceId(), TaskId: task.GetId()},
			Timestamp: timestamppb.New(m.Time), Stream: m.Stream, Data: m.Data,
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// logOptions translates those of the contract, where tail is 0 for all and -(n+1) for the last n lines.
func logOptions(o *api.LogSubscriptionOptions) (exec.LogOptions, error) {
	options := exec.LogOptions{Follow: o.GetFollow(), Streams: o.GetStreams()}
	if since := o.GetSince(); since != nil {
		options.Since = since.AsTime()
	}
	const most = 1 << 30
	switch tail := o.GetTail(); {
	case tail > 0:
		return options, model.Errorf(model.Invalid, "tail is %d: lines are counted from the end", tail)
	case tail == -1:
		options.Tail = -1
	case tail < -1:
		options.Tail = int(min(-(tail + 1), most))
	}
	return options, nil
}
