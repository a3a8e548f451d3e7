package nodelinkserver

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/state/pair"
	"skep/model"
	"skep/rpc"
)

const (
	// listenWait is how long the leader waits for a node to listen, as after an election.
	listenWait = 5 * time.Second
	// attachTimeout is how long a node may take to accept an invitation.
	attachTimeout = 15 * time.Second
)

// Links implements the NodeLink service, and sends requests to nodes from any manager.
type Links struct {
	skep.UnimplementedNodeLinkServer
	nodeID, addr string
	leadership   rpc.Leadership

	mu sync.Mutex
	// listeners holds the newest Listen stream of each node. Only the leader has any.
	listeners map[string]chan *skep.Invitation
	// listening is closed when a listener is added or removed. It is nil if no caller waits for that.
	listening chan struct{}
	pending   map[ticket]pendingLink
}

// ticket identifies an invitation, and the node that may accept it.
type ticket struct{ nodeID, secret string }

// pendingLink waits for Attach.
type pendingLink struct {
	attached chan skep.NodeLink_AttachServer
	done     <-chan struct{}
}

// NewLinks returns the Links of the manager with the given node ID and advertised address.
func NewLinks(nodeID, addr string, leadership rpc.Leadership) *Links {
	return &Links{
		nodeID: nodeID, addr: addr, leadership: leadership,
		listeners: map[string]chan *skep.Invitation{}, pending: map[ticket]pendingLink{},
	}
}

// Listen implements skep.NodeLinkServer.
func (l *Links) Listen(_ *skep.ListenRequest, stream skep.NodeLink_ListenServer) error {
	ctx := stream.Context()
	nodeID, invitations := rpc.Caller(ctx).NodeID, make(chan *skep.Invitation)
	l.editListeners(func() { l.listeners[nodeID] = invitations })
	defer l.editListeners(func() {
		if l.listeners[nodeID] == invitations {
			delete(l.listeners, nodeID)
		}
	})
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case invitation := <-invitations:
			if err := stream.Send(invitation); err != nil {
				return err
			}
		}
	}
}

func (l *Links) editListeners(edit func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	edit()
	if l.listening != nil {
		close(l.listening)
		l.listening = nil
	}
}

// listener returns a node's listener or nil, and a channel that is closed when that may have changed.
func (l *Links) listener(nodeID string) (chan<- *skep.Invitation, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.listening == nil {
		l.listening = make(chan struct{})
	}
	return l.listeners[nodeID], l.listening
}

// Invite implements skep.NodeLinkServer.
func (l *Links) Invite(ctx context.Context, r *skep.InviteRequest) (*skep.InviteResponse, error) {
	if r.GetNodeId() == "" || r.GetInvitation().GetTicket() == "" {
		return nil, model.Errorf(model.Invalid, "an invitation needs a node and a ticket")
	}
	timeout := time.After(listenWait)
	for {
		listener, changed := l.listener(r.GetNodeId())
		select {
		case listener <- r.GetInvitation():
			return &skep.InviteResponse{}, nil
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-timeout:
			return nil, model.Errorf(model.Unavailable,
				"its swarmd is not connected: check that it runs, and that it and the managers have version 0.3 or later")
		}
	}
}

// Attach implements skep.NodeLinkServer.
func (l *Links) Attach(stream skep.NodeLink_AttachServer) error {
	first, err := firstMessage(stream.Recv)
	if err != nil {
		return err
	}
	waiting, ok := l.take(ticket{nodeID: rpc.Caller(stream.Context()).NodeID, secret: first.GetTicket()})
	if !ok {
		return model.Errorf(model.NotFound, "this node has no such invitation: it may have expired")
	}
	waiting.attached <- stream
	select {
	case <-waiting.done:
	case <-stream.Context().Done():
	}
	return nil
}

func (l *Links) take(t ticket) (pendingLink, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	waiting, ok := l.pending[t]
	delete(l.pending, t)
	return waiting, ok
}

// Ask sends a request to the swarmd of a machine and returns its only reply. An error continues a
// sentence about the node, as in "node a: it is down".
func (l *Links) Ask(ctx context.Context, m pair.Machine, request *skep.ManagerMessage) (*skep.NodeMessage, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := l.open(ctx, m, request)
	if err != nil {
		return nil, err
	}
	return receive(stream)
}

// Converse is like Ask for a request with several steps. Each call of the result sends a message and
// returns its reply. The node's stream ends when ctx is done.
func (l *Links) Converse(ctx context.Context, m pair.Machine) func(*skep.ManagerMessage) (*skep.NodeMessage, error) {
	var stream skep.NodeLink_AttachServer
	return func(message *skep.ManagerMessage) (_ *skep.NodeMessage, err error) {
		if stream != nil {
			_ = stream.Send(message) // receive reports a lost stream
		} else if stream, err = l.open(ctx, m, message); err != nil {
			return nil, err
		}
		return receive(stream)
	}
}

// open sends a request and returns the stream of replies, which ends when ctx is done.
func (l *Links) open(
	ctx context.Context, m pair.Machine, request *skep.ManagerMessage,
) (skep.NodeLink_AttachServer, error) {
	if err := reachable(m); err != nil {
		return nil, err
	}
	t := ticket{nodeID: m.Swarmd.GetId(), secret: rand.Text()}
	attached := make(chan skep.NodeLink_AttachServer, 1)
	l.mu.Lock()
	l.pending[t] = pendingLink{attached: attached, done: ctx.Done()}
	l.mu.Unlock()
	defer l.take(t)
	if err := l.invite(ctx, t); err != nil {
		return nil, err
	}
	select {
	case stream := <-attached:
		return stream, stream.Send(&skep.ManagerMessage{Message: request.Message, Account: rights.From(ctx).Account()})
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(attachTimeout):
		return nil, model.Errorf(model.Unavailable,
			"its swarmd did not connect to this manager: check that it runs and can reach %s", l.addr)
	}
}

// invite delivers an invitation through the leader.
func (l *Links) invite(ctx context.Context, t ticket) error {
	request := &skep.InviteRequest{
		NodeId: t.nodeID, Invitation: &skep.Invitation{Ticket: t.secret, ManagerId: l.nodeID, ManagerAddr: l.addr},
	}
	ctx, cancel := context.WithTimeout(ctx, attachTimeout)
	defer cancel()
	leader, changed := l.leadership.Leader()
	for leader == (rpc.LeaderInfo{}) {
		select {
		case <-changed:
		case <-ctx.Done():
			return model.Errorf(model.Unavailable, "it cannot be reached while the swarm has no leader: try again")
		}
		leader, changed = l.leadership.Leader()
	}
	if leader.Self {
		_, err := l.Invite(ctx, request)
		return err
	}
	conn, err := l.leadership.Connect(leader)
	if err != nil {
		return err
	}
	if _, err := skep.NewNodeLinkClient(conn).Invite(ctx, request); err != nil {
		return model.Errorf(model.Unavailable, "%s", status.Convert(err).Message())
	}
	return nil
}

// errNoSwarmd is the error for a Docker Engine that is not paired.
var errNoSwarmd = model.Errorf(model.Precondition, "it runs a Docker Engine without swarmd: "+
	"install Skep there and start 'swarmd --engine /var/run/docker.sock --join-addr MANAGER'")

// reachable returns why a machine cannot answer, as far as the store tells.
func reachable(m pair.Machine) error {
	switch {
	case !model.RunsSwarmd(m.Swarmd):
		return errNoSwarmd
	case m.Swarmd.GetStatus().GetState() == api.NodeStatus_DOWN:
		return model.Errorf(model.Unavailable, "its swarmd is down")
	}
	return nil
}

// receive returns a node's next message. A reported failure becomes an error of the same kind.
func receive(stream skep.NodeLink_AttachServer) (*skep.NodeMessage, error) {
	message, err := stream.Recv()
	if err != nil {
		// Not Unavailable, which would promise that the request had no effect.
		return nil, model.Errorf(model.Unknown, "the connection to its swarmd was lost")
	}
	failure := message.GetFailure()
	if failure == nil {
		return message, nil
	}
	for _, kind := range []model.Kind{
		model.Invalid, model.NotFound, model.Precondition, model.Exhausted, model.Unimplemented,
	} {
		if uint32(rpc.CodeOf(kind)) == failure.GetCode() {
			return nil, model.Errorf(kind, "%s", failure.GetMessage())
		}
	}
	return nil, model.Errorf(model.Unknown, "%s", failure.GetMessage())
}

// firstMessage receives the message that a stream must begin with.
func firstMessage[T any](recv func() (*T, error)) (*T, error) {
	first, err := recv()
	if errors.Is(err, io.EOF) {
		return nil, model.Errorf(model.Invalid, "the stream ended before its first message")
	}
	return first, err
}
