package takeover

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/store"
)

const (
	pollInterval = 200 * time.Millisecond
	// stepTimeout allows for two elections at Docker's pace, or for an engine that was
	// removed from raft to rejoin, which it does after 32 seconds.
	stepTimeout = 90 * time.Second
)

// command is one run of Finish or Revert.
type command struct {
	*Server
	progress func(step string)
}

// begin starts a command once the local state is current. The caller must call end.
func (s *Server) begin(stream grpc.ServerStreamingServer[skep.TakeoverProgress]) (c command, end func(), err error) {
	if err := s.checkJoined(); err != nil {
		return c, nil, err
	}
	ctx, cancel := context.WithTimeout(stream.Context(), stepTimeout)
	defer cancel()
	c = command{s, func(step string) {
		_ = stream.Send(&skep.TakeoverProgress{Message: step}) // a disconnect also cancels the context
	}}
	if _, ok := s.find(member.leads); !ok {
		c.report("Waiting for a leader")
	}
	if err := s.catchUp(ctx); err != nil {
		return c, nil, err
	}
	if phaseOf(s.Store.Read()) == none {
		return c, nil, model.Errorf(model.Precondition, "this swarm was not taken over from Docker")
	}
	return c, s.running.Unlock, poll(ctx, reachTimeout, func(context.Context) error {
		if s.Demoting() || !s.running.TryLock() {
			return errors.New("another takeover command is still running: wait for it, or see the leader's log")
		}
		return nil
	})
}

func (s *Server) catchUp(ctx context.Context) error {
	index, err := s.Raft().ReadIndex(ctx)
	if err == nil {
		_, err = s.Store.ReadAt(ctx, index)
	}
	return err
}

func (c command) report(format string, args ...any) {
	c.progress(fmt.Sprintf(format, args...))
}

func (c command) enter(ctx context.Context, p phase) error {
	return c.Store.Update(ctx, func(tx *store.Tx) error { return enter(tx, p) })
}

func blocked(verb string, blockers []string) error {
	return model.Errorf(model.Precondition, "cannot %s the takeover: %s", verb, strings.Join(blockers, "; "))
}

// poll calls try until it succeeds. After limit it returns the last error's text.
func poll(ctx context.Context, limit time.Duration, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		err := try(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return model.Errorf(model.Precondition, "timed out after %s: %s", limit, status.Convert(err).Message())
		}
	}
}

// awaitSessions gives disconnected nodes time to return and learn the current managers.
func (c command) awaitSessions(ctx context.Context) {
	if err := poll(ctx, stepTimeout, func(context.Context) error {
		if away := nodesWhere(c.Store.Read(), func(n *api.Node) bool {
			_, connected := c.Sessions.Forwarder(n.GetId())
			return isReady(n) && !model.RunsSwarmd(n) && !connected
		}); len(away) > 0 {
			return fmt.Errorf("%s did not reconnect", namesOf(away))
		}
		return nil
	}); err != nil {
		c.report("Warning: %v", err)
	}
}

// lead makes this manager the leader.
func (c command) lead(ctx context.Context) error {
	if c.Leading() {
		return nil
	}
	c.report("Taking leadership")
	return poll(ctx, stepTimeout, func(ctx context.Context) error {
		// The leader rejects writes during a transfer, which lasts until the target has caught up.
		if err := c.catchUp(ctx); err != nil {
			return err
		}
		switch leader, ok := c.find(member.leads); {
		case c.Leading():
			return nil
		case !ok || leader.GetNodeId() == c.NodeID:
		case leader.docker:
			c.Raft().RequestLeadership()
		default:
			if err := c.call(ctx, leader, func(ctx context.Context, conn *grpc.ClientConn) error {
				_, err := skep.NewTakeoverClient(conn).Yield(ctx, &skep.YieldRequest{})
				return err
			}); err != nil {
				return err
			}
		}
		return errors.New("this manager did not become the leader: check that all managers can reach it")
	})
}
