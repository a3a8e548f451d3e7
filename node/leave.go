package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"skep/api/skep"
	"skep/internal/project/reservednames"
	"skep/manager"
	"skep/model"
)

// leaveTimeout bounds the removal of this manager from the raft group.
const leaveTimeout = 15 * time.Second

// leaveState tracks the node's attempts to leave the swarm.
type leaveState struct {
	// attempt is the current or successful attempt. requests passes it to handleLeaveRequests.
	attempt  atomic.Pointer[leaveAttempt]
	requests chan *leaveAttempt
	// left is closed once an attempt has succeeded.
	left chan struct{}
}

func newLeaveState() *leaveState {
	return &leaveState{requests: make(chan *leaveAttempt, 1), left: make(chan struct{})}
}

// await waits for an attempt in progress and reports whether the node has left.
func (l *leaveState) await(ctx context.Context) (left bool) {
	d := l.attempt.Load()
	if d == nil {
		return false
	}
	select {
	case <-d.done:
	case <-ctx.Done():
	}
	return isClosed(l.left)
}

// leaveAttempt is one attempt to leave the swarm.
type leaveAttempt struct {
	manager *manager.Manager // nil for a worker
	// progress has capacity for every message and is closed when the attempt finishes.
	progress chan string
	// done is closed after err is set.
	done chan struct{}
	err  error
}

func newLeaveAttempt(m *manager.Manager) *leaveAttempt {
	const steps = 6
	return &leaveAttempt{manager: m, progress: make(chan string, steps), done: make(chan struct{})}
}

// Leave removes this node from the swarm, and continues if the client disconnects. The
// node's state is deleted after the response, once all components have stopped.
func (l localServer) Leave(r *skep.LeaveRequest, stream grpc.ServerStreamingServer[skep.LeaveProgress]) error {
	n := l.n
	m := n.role.manager.Load()
	if m != nil && m.Mixed() {
		return model.Errorf(model.Precondition, "a takeover is in progress: use 'swarmctl takeover revert', or finish it first")
	}
	if (m != nil || n.isManager()) && !r.GetForce() {
		return model.Errorf(model.Precondition, "this node is a manager: demote it first with 'swarmctl node demote' on another manager; if it is the last manager, leaving destroys the swarm: use --force")
	}
	d := newLeaveAttempt(m)
	if !n.leaving.attempt.CompareAndSwap(nil, d) {
		return model.Errorf(model.Precondition, "this node is already leaving")
	}
	n.leaving.requests <- d // never blocks: n.leaving admits one attempt at a time
	for {
		select {
		case text, more := <-d.progress:
			if !more {
				return d.err
			}
			_ = stream.Send(&skep.LeaveProgress{Message: text}) // the client may have disconnected
		case <-stream.Context().Done():
			return context.Cause(stream.Context())
		}
	}
}

// handleLeaveRequests runs leave attempts until one succeeds or ctx is canceled.
func (n *node) handleLeaveRequests(ctx context.Context) {
	for {
		select {
		case d := <-n.leaving.requests:
			d.err = n.leave(ctx, d)
			if d.err == nil {
				close(n.leaving.left)
			} else {
				n.cfg.Log.WarnContext(ctx, "failed to leave the swarm", slog.Any("error", d.err))
				n.leaving.attempt.Store(nil)
			}
			close(d.progress)
			close(d.done)
		case <-n.leaving.left:
			return
		case <-ctx.Done():
			return
		}
	}
}

// leave removes the node from the raft group and stops its tasks. It can only fail
// before anything has changed, so a refusal by the leader stops no task. Without a
// leader the node leaves anyway: the other managers may have formed a new group.
func (n *node) leave(ctx context.Context, d *leaveAttempt) error {
	if m := d.manager; m != nil && !m.Alone() && n.conn.denied() == "" { // a removed node cannot ask
		d.progress <- "leaving the raft group"
		limited, cancel := context.WithTimeout(ctx, leaveTimeout)
		defer cancel()
		switch err := m.Leave(limited); {
		case errors.Is(err, manager.ErrNobodyLeads) && ctx.Err() == nil && n.role.manager.Load() == m: // otherwise the manager has stopped
			d.progress <- "no leader is reachable: if other managers still list this node, demote and remove it there"
		case err != nil:
			return fmt.Errorf("leave the raft group: %w", err)
		}
	}
	d.progress <- "stopping tasks"
	n.stopTasks(ctx)
	if n.engine != nil {
		if advice, err := n.pairing.leaveEngine(ctx); err != nil {
			d.progress <- "the Docker Engine did not leave; run 'docker swarm leave' on it: " + err.Error()
		} else if len(advice) > 0 {
			d.progress <- strings.Join(advice, "; ")
		}
		n.removePlaceholders(ctx, d)
	}
	d.progress <- "removing swarm state"
	return nil
}

// removePlaceholders gives Compose the names of its containers back.
func (n *node) removePlaceholders(ctx context.Context, d *leaveAttempt) {
	ctx, cancel := context.WithTimeout(ctx, engineCallTimeout)
	defer cancel()
	if err := n.names.Close(ctx); err != nil {
		d.progress <- "placeholders may remain; remove them with '" + reservednames.RemoveCommand + "': " + err.Error()
	}
}

// deleteState deletes the node's swarm state. All components must have stopped.
func (n *node) deleteState() error {
	n.removeFirewall()
	n.removeRelay()
	n.removeTunnels()
	n.uninstallImageCertificate()
	// The marker is written first, so that no crash leaves a directory that looks new.
	// A full disk may have room for it only afterwards.
	marked := n.dir.write(nil, leftFile) == nil
	if err := n.dir.removeSwarmFiles(); err != nil {
		return err
	}
	if !marked {
		if err := n.dir.write(nil, leftFile); err != nil {
			return fmt.Errorf("record that this node has left: %w", err)
		}
	}
	n.cfg.Log.Info("this node has left the swarm", slog.String("node.id", n.identity.NodeID()))
	return n.dir.save(state{})
}
