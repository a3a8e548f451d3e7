package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/agent"
	"skep/ca"
	"skep/client"
	"skep/model"
)

// connector chooses a manager for each of a member's connections, and remembers how they ended.
type connector struct {
	cfg      *Config
	machine  Machine
	dir      *stateDir
	socket   *controlSocket
	role     *roleState
	identity *ca.Identity
	managers *client.Managers
	// unknownRoot signals that a manager presented a certificate from an untrusted root.
	unknownRoot chan struct{}

	// localFailed is set if the last session with the local manager failed to register.
	localFailed atomic.Bool
	// failed lists the managers that failed since the last registration, in the order of their
	// latest failure. Only the agent's goroutine uses it.
	failed []string
	// sessionErr is why the last remote registration failed. A successful session clears it.
	sessionErr atomic.Pointer[status.Status]
}

// connect opens a connection for the agent's sessions. It prefers the local manager
// once that has joined the raft group. After a failed local session it tries a remote
// manager, because the local one may have been removed from the group.
func (c *connector) connect(ctx context.Context) (grpc.ClientConnInterface, agent.Done, error) {
	select {
	case <-c.role.started: // until then the only manager may be the one about to start here
	case <-ctx.Done():
		return nil, nil, context.Cause(ctx)
	}
	if m := c.role.manager.Load(); m != nil && m.Joined() && !c.localFailed.Swap(false) {
		return c.connectLocal()
	}
	return c.connectRemote(ctx)
}

// connectLocal connects to the local manager over the control socket.
func (c *connector) connectLocal() (grpc.ClientConnInterface, agent.Done, error) {
	conn, err := c.socket.dial()
	if err != nil {
		return nil, nil, err
	}
	return conn, func(registered bool, _ error) {
		c.localFailed.Store(!registered)
		_ = conn.Close()
	}, nil
}

// connectRemote connects to one of the known managers. A manager that registered the
// node counts as healthy, however the session ended.
func (c *connector) connectRemote(context.Context) (grpc.ClientConnInterface, agent.Done, error) {
	addr, ok := c.managers.Pick(rand.Float64(), c.avoided()...)
	if !ok {
		return nil, nil, fmt.Errorf("no manager is known: %s lists none; join again with an empty --state-dir", c.dir.join(stateFile))
	}
	conn, err := c.dialManager(addr)
	if err != nil {
		c.tryLast(addr)
		return nil, nil, err
	}
	return conn, func(registered bool, err error) {
		if registered {
			c.managers.Succeeded(addr)
			c.failed = nil
		} else {
			c.managers.Failed(addr)
			c.recordSessionError(err)
		}
		if !registered || unreachable(err) {
			c.tryLast(addr)
		}
		if !registered && c.denied() == "" {
			c.fallBackToJoinAddr()
		}
		_ = conn.Close()
	}, nil
}

// tryLast moves addr to the end of the failed managers.
func (c *connector) tryLast(addr string) {
	c.failed = append(slices.DeleteFunc(c.failed, func(a string) bool { return a == addr }), addr)
}

// avoided returns the managers not to try next: those that failed, and the local one, which
// has no leader to forward to until it has joined the group. Once every remote manager has
// failed, they are tried in turn. A random choice could miss the only live one for so long that
// the node is marked down.
func (c *connector) avoided() []string {
	var own, others []string
	for _, p := range c.managers.Peers() {
		if addr := c.role.addr.Load(); p.GetPeer().GetNodeId() == c.identity.NodeID() || addr != nil && p.GetPeer().GetAddr() == *addr {
			own = append(own, p.GetPeer().GetAddr())
		} else {
			others = append(others, p.GetPeer().GetAddr())
		}
	}
	failed := slices.DeleteFunc(slices.Clone(c.failed), func(a string) bool { return !slices.Contains(others, a) })
	if len(failed) > 0 && len(failed) == len(others) {
		failed = failed[1:]
	}
	return append(own, failed...)
}

// managerCount returns the number of known managers.
func (c *connector) managerCount() int { return len(c.managers.Peers()) }

// unreachable reports whether err is a transport failure rather than a manager's
// response.
func unreachable(err error) bool {
	_, advised := model.RetryAfter(err)
	code := status.Code(err)
	return code == codes.Unavailable && !advised || code == codes.DeadlineExceeded
}

// recordSessionError stores why registration failed, for status and error messages.
func (c *connector) recordSessionError(err error) {
	if err == nil || errors.Is(err, context.Canceled) {
		return
	}
	why := status.New(codes.Unknown, err.Error())
	var answer interface{ GRPCStatus() *status.Status }
	if errors.As(err, &answer) {
		why = answer.GRPCStatus()
	}
	c.sessionErr.Store(why)
}

// denied returns the managers' reason for rejecting this node's identity, or "".
func (c *connector) denied() string {
	if why := c.sessionErr.Load(); why.Code() == codes.PermissionDenied {
		return why.Message()
	}
	return ""
}

// dialManager returns a connection to the manager at addr with this node's certificate.
func (c *connector) dialManager(addr string) (*grpc.ClientConn, error) { return c.dialWith(addr) }

func (c *connector) dialWith(addr string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	creds := rootWatchingCreds{c.identity.ClientCredentials(ca.ManagerOU), c.unknownRoot}
	return client.Dial(addr, creds, append(options, grpc.WithContextDialer(c.machine.dialTCP))...)
}

func (c *connector) joiner() *client.Joiner { return newJoiner(c.cfg, c.machine, c.managers) }

func newJoiner(cfg *Config, machine Machine, managers *client.Managers) *client.Joiner {
	return &client.Joiner{Managers: managers, Version: cfg.Version, Now: cfg.Now, Log: cfg.Log, Dial: machine.dialTCP}
}
