package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/agent"
	"skep/ca"
	"skep/client"
	"skep/model"
)

// connect opens a connection for the agent's sessions. It prefers the local manager
// once that has joined the raft group. After a failed local session it tries a remote
// manager, because the local one may have been removed from the group.
func (n *node) connect(ctx context.Context) (grpc.ClientConnInterface, agent.Done, error) {
	select {
	case <-n.roleStarted: // until then the only manager may be the one about to start here
	case <-ctx.Done():
		return nil, nil, context.Cause(ctx)
	}
	if m := n.manager.Load(); m != nil && m.Joined() && !n.localFailed.Swap(false) {
		return n.connectLocal()
	}
	return n.connectRemote(ctx)
}

// connectLocal connects to the local manager over the control socket.
func (n *node) connectLocal() (grpc.ClientConnInterface, agent.Done, error) {
	conn, err := n.dialSocket()
	if err != nil {
		return nil, nil, err
	}
	return conn, func(registered bool, _ error) {
		n.localFailed.Store(!registered)
		_ = conn.Close()
	}, nil
}

// connectRemote connects to one of the known managers. A manager that registered the
// node counts as healthy, however the session ended.
func (n *node) connectRemote(context.Context) (grpc.ClientConnInterface, agent.Done, error) {
	addr, ok := n.managers.Pick(rand.Float64(), n.avoided()...)
	if !ok {
		return nil, nil, fmt.Errorf("no manager is known: %s lists none; join again with an empty --state-dir", n.dir.join(stateFile))
	}
	conn, err := n.dialManager(addr)
	if err != nil {
		return nil, nil, err
	}
	return conn, func(registered bool, err error) {
		if registered {
			n.managers.Succeeded(addr)
		} else {
			n.managers.Failed(addr)
			n.recordSessionError(err)
		}
		n.lastFailed = ""
		if !registered || unreachable(err) {
			n.lastFailed = addr
		}
		_ = conn.Close()
	}, nil
}

// avoided returns the managers to try only as a last resort: the one that failed last,
// and the local one, which has no leader to forward to until it has joined the group.
func (n *node) avoided() []string {
	var own []string
	others := 0
	for _, p := range n.managers.Peers() {
		if addr := n.addr.Load(); p.GetPeer().GetNodeId() == n.identity.NodeID() || addr != nil && p.GetPeer().GetAddr() == *addr {
			own = append(own, p.GetPeer().GetAddr())
		} else {
			others++
		}
	}
	if others < 2 {
		return own // retrying the only remote manager is better than trying the local one
	}
	return append(own, n.lastFailed)
}

// unreachable reports whether err is a transport failure rather than a manager's
// response.
func unreachable(err error) bool {
	_, advised := model.RetryAfter(err)
	code := status.Code(err)
	return code == codes.Unavailable && !advised || code == codes.DeadlineExceeded
}

// recordSessionError stores why registration failed, for status and error messages.
func (n *node) recordSessionError(err error) {
	if err == nil || errors.Is(err, context.Canceled) {
		return
	}
	why := status.New(codes.Unknown, err.Error())
	var answer interface{ GRPCStatus() *status.Status }
	if errors.As(err, &answer) {
		why = answer.GRPCStatus()
	}
	n.sessionErr.Store(why)
}

// denied returns the managers' reason for rejecting this node's identity, or "".
func (n *node) denied() string {
	if why := n.sessionErr.Load(); why.Code() == codes.PermissionDenied {
		return why.Message()
	}
	return ""
}

// dialSocket returns a connection to this node's control socket.
func (n *node) dialSocket() (*grpc.ClientConn, error) {
	return client.DialSocket(n.cfg.Socket, grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		return n.machine.Dial(ctx, "unix", n.cfg.Socket)
	}))
}

// dialManager returns a connection to the manager at addr with this node's certificate.
func (n *node) dialManager(addr string) (*grpc.ClientConn, error) {
	return client.Dial(addr, rootWatchingCreds{n.identity.ClientCredentials(ca.ManagerOU), n.unknownRoot}, grpc.WithContextDialer(n.dialTCP))
}

func (n *node) dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	return n.machine.Dial(ctx, "tcp", addr)
}
