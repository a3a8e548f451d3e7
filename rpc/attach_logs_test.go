package rpc_test

import (
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc"

	"skep/api"
	"skep/store"
)

// attachTo requests a network attachment and reports which node received it.
func (v *authClient) attachTo(network string) (string, error) {
	r, err := v.ResourceAllocator.AttachNetwork(v.ctx, &api.AttachNetworkRequest{Config: &api.NetworkAttachmentConfig{Target: network}})
	task, _ := v.store.Read().Tasks.Get(r.GetAttachmentId())
	return "attached on " + task.GetNodeId(), err
}

// detachFrom removes a node's attachment.
func (v *authClient) detachFrom(node string) (string, error) {
	const id = "attachment"
	if err := v.store.Update(v.ctx, func(tx *store.Tx) error {
		return tx.Create(&api.Task{Id: id, NodeId: node, Spec: &api.TaskSpec{Runtime: &api.TaskSpec_Attachment{Attachment: &api.NetworkAttachmentSpec{}}}})
	}); err != nil {
		v.t.Fatal(err)
	}
	_, err := v.ResourceAllocator.DetachNetwork(v.ctx, &api.DetachNetworkRequest{AttachmentId: id})
	if _, there := v.store.Read().Tasks.Get(id); there {
		return "still attached", err
	}
	return "detached", nil
}

// follow subscribes as a manager, on the leader, to the logs of a node's task.
func (o *authCluster) follow(node string) grpc.ServerStreamingClient[api.SubscribeLogsMessage] {
	o.t.Helper()
	v := o.authClient(principal{id: "m3", org: swarmID, role: api.NodeRole_MANAGER}, 0)
	stream, err := v.Logs.SubscribeLogs(v.ctx, &api.SubscribeLogsRequest{
		Selector: &api.LogSelector{TaskIds: []string{"task of " + node}}, Options: &api.LogSubscriptionOptions{Follow: true},
	})
	if err != nil {
		o.t.Fatal(err)
	}
	return stream
}

// listen returns the first subscription that the node receives.
func (v *authClient) listen() (*api.SubscriptionMessage, error) {
	stream, err := v.LogBroker.ListenSubscriptions(v.ctx, &api.ListenSubscriptionsRequest{})
	if err != nil {
		return nil, err
	}
	return stream.Recv()
}

// foreignSubscription returns a subscription sent to another node.
func (v *authClient) foreignSubscription() string {
	v.t.Helper()
	v.follow("other")
	subscription, err := v.other().listen()
	if err != nil {
		v.t.Fatal(err)
	}
	return subscription.GetId()
}

// publish sends a log line for the caller's own task.
func (v *authClient) publish(subscription string) error {
	stream, err := v.LogBroker.PublishLogs(v.ctx)
	if err != nil {
		return err
	}
	line := &api.LogMessage{Context: &api.LogContext{NodeId: v.node, TaskId: "task of " + v.node}, Data: []byte("a line")}
	err = stream.Send(&api.PublishLogsMessage{SubscriptionId: subscription, Messages: []*api.LogMessage{line}, Close: true})
	if err != nil && !errors.Is(err, io.EOF) { // on EOF, the response carries the error
		return err
	}
	_, err = stream.CloseAndRecv()
	return err
}

// publishOwn publishes to the caller's first subscription while an older one exists for another
// node.
func (v *authClient) publishOwn() (string, error) {
	v.foreignSubscription()
	reader := v.follow(v.node)
	subscription, err := v.listen()
	if err != nil {
		return "", err
	}
	if err := v.publish(subscription.GetId()); err != nil {
		return "", err
	}
	read, err := reader.Recv()
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s of %s", read.GetMessages()[0].GetData(), subscription.GetSelector().GetTaskIds()[0]), nil
}
