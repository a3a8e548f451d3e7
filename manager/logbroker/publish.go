package logbroker

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"

	"skep/api"
	"skep/model"
	"skep/rpc"
)

// ListenSubscriptions notifies the calling node when its subscriptions open and close.
func (b *Broker) ListenSubscriptions(_ *api.ListenSubscriptionsRequest, stream grpc.ServerStreamingServer[api.SubscriptionMessage]) error {
	node, err := callerOf(stream.Context())
	if err != nil {
		return err
	}
	l := b.addListener(node)
	defer b.removeListener(node, l)
	if leading, _ := b.cfg.Leading(); !leading { // checked after addListener, so that CloseListeners cannot miss l
		return errNotLeading()
	}
	for {
		for _, message := range b.pending(node, l) {
			if err := stream.Send(message); err != nil {
				return err
			}
		}
		select {
		case <-stream.Context().Done():
			return context.Cause(stream.Context())
		case <-l.dismissed:
			return model.Errorf(model.Conflict, "node must disconnect: this manager is no longer the leader")
		case <-l.replaced:
			return model.Errorf(model.Conflict, "node %s opened another log subscription stream", node)
		case <-l.wake:
		}
	}
}

// PublishLogs receives the calling node's task output for one feed.
func (b *Broker) PublishLogs(stream grpc.ClientStreamingServer[api.PublishLogsMessage, api.PublishLogsResponse]) error {
	node, err := callerOf(stream.Context())
	if err != nil {
		return err
	}
	first, err := stream.Recv()
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if first.GetSubscriptionId() == "" {
		return model.Errorf(model.Invalid, "missing log subscription ID: set it in every message")
	}
	f, err := b.feed(first.GetSubscriptionId(), node)
	if err != nil {
		return err
	}
	if err := b.publish(stream, f, first); err != nil && !errors.Is(err, errClosed) {
		f.fail()
		return err
	}
	return stream.SendAndClose(&api.PublishLogsResponse{})
}

// publish delivers messages until one has Close set.
func (b *Broker) publish(stream grpc.ClientStreamingServer[api.PublishLogsMessage, api.PublishLogsResponse], f *feed, message *api.PublishLogsMessage) error {
	for {
		if err := b.checkMessages(message, f.id, f.node); err != nil {
			return err
		}
		if err := f.deliver(message.GetMessages(), message.GetClose()); err != nil || message.GetClose() {
			return err
		}
		var err error
		message, err = stream.Recv()
		if errors.Is(err, io.EOF) {
			return model.Errorf(model.Invalid, "the stream for log subscription %s ended without close: the logs are reported as incomplete", f.id)
		}
		if err != nil {
			return err
		}
	}
}

// checkMessages rejects messages that belong to another subscription or node.
func (b *Broker) checkMessages(message *api.PublishLogsMessage, id, node string) error {
	if other := message.GetSubscriptionId(); other != id {
		return model.Errorf(model.Invalid, "message for log subscription %q on the stream for %s: use one stream per subscription", other, id)
	}
	tasks := &b.cfg.Store.Read().Tasks
	for _, m := range message.GetMessages() {
		if of := m.GetContext().GetNodeId(); of != node {
			return model.Errorf(model.Denied, "node %s cannot publish logs of node %q", node, of)
		}
		if task, ok := tasks.Get(m.GetContext().GetTaskId()); ok && task.GetNodeId() != node {
			return model.Errorf(model.Denied, "node %s cannot publish logs of task %s, which is assigned to another node", node, task.GetId())
		}
	}
	return nil
}

func callerOf(ctx context.Context) (string, error) {
	if node := rpc.Caller(ctx).NodeID; node != "" {
		return node, nil
	}
	return "", model.Errorf(model.Denied, "publishing logs requires a node certificate")
}
