package rotator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/loop"
)

// Raft is the membership API used by Roles.
type Raft interface {
	// ID is the raft ID of this member.
	ID() uint64
	// Members returns all members and their reachability.
	Members() []*api.RaftMember
	// Learners returns the raft IDs of non-voting members.
	Learners() []uint64
	// Changed returns a channel that is closed when the leader, members or reachability may
	// have changed.
	Changed() <-chan struct{}
	// RemoveMember removes a member, if it exists. It returns Precondition if that would break
	// quorum.
	RemoveMember(ctx context.Context, raftID uint64) error
	// TransferLeadership transfers leadership to a member, or to the best candidate if to is 0.
	TransferLeadership(ctx context.Context, to uint64) error
}

const (
	// recheckInterval is how often a blocked demotion is retried without a raft event.
	recheckInterval = 5 * time.Second
	// removalTimeout limits one attempt at a removal or transfer.
	removalTimeout = 5 * time.Second
	// evictionPeriod is how often to look for stray members. A rejected join that could not be
	// undone leaves one without any store event.
	evictionPeriod = 30 * time.Second
	// evictionKey is the loop key that triggers the search for stray members.
	evictionKey = ""
)

// Roles promotes and demotes nodes.
type Roles struct {
	// Raft is required.
	Raft Raft
	// Log may be nil.
	Log *slog.Logger
}

// Loop returns the loop over node IDs.
func (r Roles) Loop() loop.Loop[string] {
	if r.Log == nil {
		r.Log = slog.New(slog.DiscardHandler)
	}
	return loop.Loop[string]{
		Name: "roles",
		Keys: func(c store.Change, dirty func(string)) {
			switch updated := c.New.(type) {
			case *api.Node:
				if roleChanging(updated) {
					dirty(updated.GetId())
				}
			case nil:
				if old, ok := c.Old.(*api.Node); ok && old.GetRole() == api.NodeRole_MANAGER {
					dirty(old.GetId())
				}
			}
		},
		All: func(s *store.Snapshot, dirty func(string)) {
			for n := range s.Nodes.All() {
				if roleChanging(n) {
					dirty(n.GetId())
				}
			}
			dirty(evictionKey)
		},
		Plan: r.plan,
	}
}

// roleChanging reports whether a node's role differs from its desired role.
func roleChanging(n *api.Node) bool { return n.GetRole() != n.GetSpec().GetDesiredRole() }

func (r Roles) plan(env *loop.Env, s *store.Snapshot, keys []string, out *loop.Plan[string]) {
	for _, id := range keys {
		if out.Full() {
			out.Again(id)
			continue
		}
		if id == evictionKey {
			out.Effect(eviction{roles: r})
			out.WakeAt(evictionKey, env.Now.Add(evictionPeriod))
			continue
		}
		n, ok := s.Nodes.Get(id)
		switch {
		case !ok:
			out.Effect(demotion{roles: r, nodeID: id})
		case !roleChanging(n):
		case n.GetSpec().GetDesiredRole() == api.NodeRole_MANAGER:
			n = model.Shallow(n)
			n.Role = api.NodeRole_MANAGER
			out.Update(n)
		default:
			out.Effect(demotion{roles: r, nodeID: id})
		}
	}
}

// mayBeMember reports whether the node exists and its desired role is manager.
func mayBeMember(s *store.Snapshot, nodeID string) bool {
	n, ok := s.Nodes.Get(nodeID)
	return ok && n.GetSpec().GetDesiredRole() == api.NodeRole_MANAGER
}

// demotion is the effect that removes a node from raft and, if it still exists, makes it a
// worker.
type demotion struct {
	roles  Roles
	nodeID string
}

// Key allows one demotion at a time per node.
func (e demotion) Key() (on, what string) { return "leave-raft/" + e.nodeID, "" }

// Do returns when the demotion is complete or canceled. While it is blocked, Do reports the
// reason in the node's status and waits for raft to change.
func (e demotion) Do(ctx context.Context, s *store.Store) error {
	lastReason := ""
	for !mayBeMember(s.Read(), e.nodeID) {
		changed := e.roles.Raft.Changed()
		err := e.roles.remove(ctx, e.nodeID)
		if err == nil {
			return e.finish(ctx, s)
		}
		if model.KindOf(err) != model.Precondition {
			return err
		}
		if reason := err.Error(); reason != lastReason {
			lastReason = reason
			e.roles.Log.Warn("manager demotion is blocked", "node.id", e.nodeID, "error", err)
		}
		// Repeated because a new session clears the message.
		if err := e.setMessage(ctx, s, state.DemotionWaitsMessage(lastReason)); err != nil {
			return err
		}
		if !await(ctx, changed) {
			return ctx.Err()
		}
	}
	return e.setMessage(ctx, s, "")
}

// finish sets the role of a node that has left raft to worker.
func (e demotion) finish(ctx context.Context, s *store.Store) error {
	return s.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(e.nodeID)
		if !ok || mayBeMember(tx.Snapshot, e.nodeID) || n.GetRole() == api.NodeRole_WORKER {
			return nil
		}
		n = model.Shallow(n)
		n.Role = api.NodeRole_WORKER
		n.Status = withMessage(n.GetStatus(), "")
		return tx.Update(n)
	})
}

// setMessage sets or clears the demotion message in the node's status.
func (e demotion) setMessage(ctx context.Context, s *store.Store, message string) error {
	return s.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(e.nodeID)
		if !ok || n.GetStatus().GetMessage() == message || message == "" && !state.DemotionWaits(n.GetStatus()) {
			return nil
		}
		n = model.Shallow(n)
		n.Status = withMessage(n.GetStatus(), message)
		return tx.Update(n)
	})
}

// withMessage returns s with the given message. An empty one clears only a demotion
// message.
func withMessage(s *api.NodeStatus, message string) *api.NodeStatus {
	if message == "" && !state.DemotionWaits(s) {
		return s
	}
	updated := &api.NodeStatus{}
	if s != nil {
		updated = model.Shallow(s)
	}
	updated.Message = message
	return updated
}

// remove removes a node from raft and returns nil once it is not a member. For the local
// node it transfers leadership and returns an error; the next leader does the removal.
func (r Roles) remove(ctx context.Context, nodeID string) error {
	members, learners := r.Raft.Members(), slices.Clip(r.Raft.Learners())
	for _, m := range members {
		if m.GetNodeId() != nodeID {
			continue
		}
		q := model.QuorumWithout(members, append(learners, m.GetRaftId())...)
		if q.Left == 0 {
			return model.Errorf(model.Precondition, "node %s is the last manager; promote another node first", nodeID)
		}
		if !q.HasMajority() {
			return model.Errorf(model.Precondition, "without node %s only %d of %d managers would be reachable, which is not a quorum; restore the others or promote another node", nodeID, q.Reachable, q.Left)
		}
		ctx, cancel := context.WithTimeout(ctx, removalTimeout)
		defer cancel()
		if m.GetRaftId() == r.Raft.ID() {
			if err := r.Raft.TransferLeadership(ctx, 0); err != nil {
				return err
			}
			return model.Errorf(model.Unavailable, "node %s transferred leadership; the next leader will remove it from raft", nodeID)
		}
		if err := r.Raft.RemoveMember(ctx, m.GetRaftId()); err != nil {
			return err
		}
	}
	return nil
}

// eviction is the effect that removes stray raft members, whose node was removed or demoted
// during a leader change or a join.
type eviction struct{ roles Roles }

// Key allows one eviction at a time.
func (eviction) Key() (on, what string) { return "leave-raft", "" }

// Do removes members whose node is missing or is a worker in both role and desired role. It
// continues past failures.
func (e eviction) Do(ctx context.Context, s *store.Store) error {
	var failed []error
	for _, m := range e.roles.Raft.Members() {
		n, ok := s.Read().Nodes.Get(m.GetNodeId())
		if ok && (n.GetRole() == api.NodeRole_MANAGER || n.GetSpec().GetDesiredRole() == api.NodeRole_MANAGER) {
			continue
		}
		if err := e.roles.remove(ctx, m.GetNodeId()); err != nil {
			failed = append(failed, fmt.Errorf("evict node %s: %w", m.GetNodeId(), err))
			continue
		}
		e.roles.Log.Info("evicted raft member that is not a manager", "node.id", m.GetNodeId())
	}
	return errors.Join(failed...)
}

// await waits for changed or recheckInterval. It returns false if ctx is done first.
func await(ctx context.Context, changed <-chan struct{}) bool {
	timer := time.NewTimer(recheckInterval)
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	case <-ctx.Done():
		return false
	}
	return true
}
