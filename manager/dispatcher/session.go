package dispatcher

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/internal/engine/enginesafe"
	"skep/internal/state/pair"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

// Session registers the calling node. It sends a message immediately and whenever the node,
// the managers, the network keys or the root CA change.
func (d *Dispatcher) Session(request *api.SessionRequest, stream grpc.ServerStreamingServer[api.SessionMessage]) error {
	ctx := stream.Context()
	s, replaced, err := d.admit(ctx, request)
	if err != nil {
		return err
	}
	var sentChallenge *string
	var sentNode *api.Node
	var sentInfo *clusterInfo
	for {
		node, ok := d.store.Read().Nodes.Get(s.node)
		if !ok {
			d.sessions.wake(s.node, true)
			return errRemoved(s.node)
		}
		challenge := s.challenge.Load()
		if now := d.info.Load(); now != sentInfo || challenge != sentChallenge || !model.SameNodeForAgent(node, sentNode) {
			err := stream.Send(&api.SessionMessage{
				SessionId:            s.id,
				Node:                 enginesafe.Node(pair.AsSeenByItself(node)),
				Managers:             withChallenge(now.managers, challenge),
				NetworkBootstrapKeys: now.keys,
				RootCA:               now.root,
			})
			if err != nil {
				return err
			}
			sentNode, sentInfo, sentChallenge = node, now, challenge
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-replaced:
			return model.Errorf(model.Conflict, "node %s resumed its session on another stream", s.node)
		case <-s.ended:
			return s.cause
		case <-s.wake:
		case <-sentInfo.changed:
		}
	}
}

// admit registers the caller and returns when its first message may be sent.
func (d *Dispatcher) admit(ctx context.Context, request *api.SessionRequest) (*session, <-chan struct{}, error) {
	before, _ := d.store.Read().Nodes.Get(rpc.Caller(ctx).NodeID)
	s, replaced, err := d.register(ctx, request)
	if err != nil {
		return nil, nil, err
	}
	if err := d.noteEngineRestart(ctx, s.node, request); err != nil {
		return nil, nil, err
	}
	return s, replaced, d.paceEngine(ctx, s, before, request)
}

// register creates or resumes the caller's session and marks the node READY.
func (d *Dispatcher) register(ctx context.Context, request *api.SessionRequest) (*session, <-chan struct{}, error) {
	caller, err := callerOf(ctx)
	if err != nil {
		return nil, nil, err
	}
	if _, ok := d.store.Read().Nodes.Get(caller.NodeID); !ok {
		return nil, nil, errUnknown(caller.NodeID)
	}
	if err := model.CheckWellFormed("description", request.GetDescription()); err != nil {
		return nil, nil, err
	}
	s, replaced, err := d.sessions.enter(caller.NodeID, request.GetSessionId(), host(caller.Addr), time.Now(), d.registrationGrace())
	if err != nil {
		return nil, nil, err
	}
	s.forwarder.Store(new(caller.Forwarder))
	// The session must exist before this write: downMarker checks for it in its transaction.
	_, err = store.Edit(ctx, d.store, caller.NodeID, nil, func(node *api.Node) error {
		node.Status = &api.NodeStatus{State: api.NodeStatus_READY, Addr: host(caller.Addr)}
		if description := request.GetDescription(); description != nil && !proto.Equal(node.GetDescription(), description) {
			node.Description = description
		}
		return nil
	})
	if err != nil {
		d.sessions.abandon(s, err)
		return nil, nil, err
	}
	return s, replaced, nil
}

// Heartbeat keeps the caller's session alive and returns the delay until the next
// heartbeat.
func (d *Dispatcher) Heartbeat(ctx context.Context, request *api.HeartbeatRequest) (*api.HeartbeatResponse, error) {
	caller, err := callerOf(ctx)
	if err != nil {
		return nil, err
	}
	period := d.period()
	if err := d.sessions.heartbeat(caller.NodeID, request.GetSessionId(), time.Now(), maxMissedHeartbeats*period); err != nil {
		return nil, err
	}
	return &api.HeartbeatResponse{Period: durationpb.New(period)}, nil
}

// find returns the caller's session, which must have the given ID.
func (d *Dispatcher) find(ctx context.Context, id string) (*session, error) {
	caller, err := callerOf(ctx)
	if err != nil {
		return nil, err
	}
	return d.sessions.find(caller.NodeID, id, time.Now())
}

func callerOf(ctx context.Context) (rpc.Identity, error) {
	caller := rpc.Caller(ctx)
	if caller.NodeID == "" {
		return caller, model.Errorf(model.Denied, "a session requires a node certificate")
	}
	return caller, nil
}

// host is the address without its port.
func host(addr string) string {
	if h, _, err := net.SplitHostPort(addr); err == nil {
		return h
	}
	return addr
}

func errUnknown(node string) error {
	return model.Errorf(model.NotFound, "node %s is not known to this cluster; if it was removed, leave and join again", node)
}

func errRemoved(node string) error {
	return model.Errorf(model.Denied, "node %s was removed from the swarm", node)
}
