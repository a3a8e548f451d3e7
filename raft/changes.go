package raft

import (
	"context"
	"fmt"
	"slices"

	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model"
)

// maxPromotionLag is the number of entries by which a learner may trail the commit
// index and still be promoted.
const maxPromotionLag = 256

// changeRequest is a pending membership change. It is owned by the loop.
type changeRequest struct {
	proposal *raftpb.ConfChange
	// satisfied reports whether m already reflects the change.
	satisfied func(m *membership) bool
	// check validates the change just before it is proposed.
	check  func(l *loop) error
	result chan<- error // buffered; nil if there is no caller
	done   <-chan struct{}
}

func (c *changeRequest) reply(err error) {
	if c.result != nil {
		c.result <- err
	}
}

func (c *changeRequest) canceled() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// changeQueue serializes membership changes. Raft allows only one at a time.
type changeQueue struct {
	waiting  []*changeRequest
	proposed bool   // a change was proposed and its index is not known yet
	index    uint64 // index of the last proposed change
}

// AddMember adds a member and returns once the change is applied locally. In a native
// group the member starts as a learner and is promoted when it has caught up. In a
// mixed group it starts as a voter. For an existing member, only the address is
// updated.
//
// The error is of kind model.Precondition if this node is not the leader or the ID
// belongs to a removed member.
func (n *Node) AddMember(ctx context.Context, member *api.RaftMember) error {
	typ := raftpb.ConfChangeAddLearnerNode
	if n.mixed() {
		typ = raftpb.ConfChangeAddNode
	}
	if n.members.Load().find(member.GetRaftId()) != nil {
		typ = raftpb.ConfChangeUpdateNode
	}
	return n.putMember(ctx, "add", typ, member)
}

// UpdateMember changes a member's address and returns once that is applied locally.
func (n *Node) UpdateMember(ctx context.Context, member *api.RaftMember) error {
	if n.members.Load().find(member.GetRaftId()) == nil {
		return model.Errorf(model.NotFound, "update raft member %x: not found", member.GetRaftId())
	}
	return n.putMember(ctx, "update", raftpb.ConfChangeUpdateNode, member)
}

func (n *Node) putMember(ctx context.Context, verb string, typ raftpb.ConfChangeType, member *api.RaftMember) error {
	id := member.GetRaftId()
	if id == 0 {
		return model.Errorf(model.Invalid, "%s raft member: missing ID", verb)
	}
	cc, err := newConfChange(typ, member)
	if err != nil {
		return err
	}
	err = n.requestChange(ctx, &changeRequest{
		proposal: cc,
		satisfied: func(m *membership) bool {
			cur := m.find(id)
			return cur != nil && cur.GetNodeId() == member.GetNodeId() && cur.GetAddr() == member.GetAddr()
		},
		check: func(l *loop) error {
			m := l.members.Load()
			switch {
			case slices.Contains(m.removed, id):
				return model.Errorf(model.Precondition, "the ID of a removed member cannot be reused; join with a new one: %w", ErrRemoved)
			case typ == raftpb.ConfChangeUpdateNode && m.find(id) == nil:
				return model.Errorf(model.NotFound, "member not found")
			}
			return nil
		},
	})
	return memberError(verb, id, err)
}

// RemoveMember removes a member and returns once the change is applied locally. It
// fails with model.Precondition if the group would lose its quorum.
func (n *Node) RemoveMember(ctx context.Context, id uint64) error {
	err := n.requestChange(ctx, &changeRequest{
		proposal:  &raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: &id, Context: n.removalContext()},
		satisfied: func(m *membership) bool { return m.find(id) == nil },
		check:     func(l *loop) error { return l.checkRemove(id) },
	})
	return memberError("remove", id, err)
}

func memberError(verb string, id uint64, err error) error {
	if err == nil {
		return nil
	}
	return model.Errorf(model.KindOf(err), "%s raft member %x: %w", verb, id, err)
}

// newConfChange returns a ConfChange that carries member as its context.
func newConfChange(typ raftpb.ConfChangeType, member *api.RaftMember) (*raftpb.ConfChange, error) {
	content, err := proto.Marshal(&api.RaftMember{
		RaftId: member.GetRaftId(), NodeId: member.GetNodeId(), Addr: member.GetAddr(),
	})
	if err != nil {
		return nil, fmt.Errorf("encode a raft member: %w", err)
	}
	return &raftpb.ConfChange{Type: typ.Enum(), NodeId: new(member.GetRaftId()), Context: content}, nil
}

// requestChange queues c on the loop and waits for the result.
func (n *Node) requestChange(ctx context.Context, c *changeRequest) error {
	result := make(chan error, 1)
	c.result, c.done = result, ctx.Done()
	n.events.put(event{do: func(l *loop) error {
		l.changes.waiting = append(l.changes.waiting, c)
		return nil
	}})
	select {
	case err := <-result:
		return err
	case <-n.done:
		if c.satisfied(n.members.Load()) {
			return nil
		}
		return model.Errorf(model.Unavailable, "this manager has stopped")
	case <-ctx.Done():
		return model.Errorf(model.Unavailable, "the change was not committed in time: %w; it may still take effect, try again", context.Cause(ctx))
	}
}

// changeMembership answers finished requests and proposes the next one.
func (l *loop) changeMembership() {
	if len(l.changes.waiting) == 0 {
		return
	}
	members := l.members.Load()
	l.changes.waiting = slices.DeleteFunc(l.changes.waiting, func(c *changeRequest) bool {
		switch {
		case !l.isLeader():
			c.reply(model.Errorf(model.Precondition, "this manager is not the leader: send the request to the leader"))
		case c.satisfied(members):
			c.reply(nil)
		default:
			return c.canceled()
		}
		return true
	})
	for len(l.changes.waiting) > 0 && l.mayChange() {
		c := l.changes.waiting[0]
		err := c.check(l)
		if err == nil {
			err = l.proposeChange(c.proposal)
			if err == nil {
				l.changes.proposed = true
				return
			}
			if isDropped(err) {
				return // a leadership transfer is in progress
			}
		}
		c.reply(err)
		l.changes.waiting = l.changes.waiting[1:]
	}
}

// mayChange reports whether all earlier membership changes have been applied.
func (l *loop) mayChange() bool {
	return !l.changes.proposed && l.commit >= l.termStart && l.raw.BasicStatus().Applied >= max(l.changes.index, l.termStart)
}

func (l *loop) proposeChange(cc *raftpb.ConfChange) error {
	data, err := proto.Marshal(cc)
	if err != nil {
		return fmt.Errorf("encode membership change: %w", err)
	}
	return l.raw.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: &l.id, Entries: []*raftpb.Entry{
		{Type: raftpb.EntryConfChange.Enum(), Data: data},
	}})
}

// checkRemove returns an error unless a quorum is reachable both before and after
// removing id.
func (l *loop) checkRemove(id uint64) error {
	conf := l.members.Load().conf
	if !slices.Contains(conf.GetVoters(), id) {
		return nil
	}
	l.updateProgress()
	before, after := 0, 0
	for _, voter := range conf.GetVoters() {
		if voter != l.id && !l.active(voter) {
			continue
		}
		before++
		if voter != id {
			after++
		}
	}
	n := len(conf.GetVoters())
	switch {
	case n == 1:
		return model.Errorf(model.Precondition, "it is the only voting manager: add another one first")
	case before < n/2+1:
		return model.Errorf(model.Precondition, "no quorum: only %d of %d managers are reachable; bring more back online first", before, n)
	case after < (n-1)/2+1:
		return model.Errorf(model.Precondition, "this would lose the quorum: of the %d remaining managers, %d can be reached; bring the unreachable ones back online or remove them first", n-1, after)
	}
	return nil
}

// promote queues the promotion of learners that have caught up.
func (l *loop) promote() {
	if l.cfg.Group == Mixed || !l.mayChange() {
		return
	}
	members := l.members.Load()
	for _, id := range members.conf.GetLearners() {
		member, p := members.find(id), l.progress[id]
		if member == nil || !l.active(id) || !p.caughtUp || p.match == 0 || p.match+maxPromotionLag < l.commit || l.promoting[id] {
			continue
		}
		cc, err := newConfChange(raftpb.ConfChangeAddNode, member)
		if err != nil {
			l.cfg.Log.Error("failed to promote raft learner", "node.id", member.GetNodeId(), "error", err)
			continue
		}
		if l.promoting == nil {
			l.promoting = map[uint64]bool{}
		}
		l.promoting[id] = true
		l.changes.waiting = append(l.changes.waiting, &changeRequest{
			proposal: cc,
			satisfied: func(m *membership) bool {
				done := m.find(id) == nil || slices.Contains(m.conf.GetVoters(), id)
				if done {
					delete(l.promoting, id)
				}
				return done
			},
			check: func(*loop) error { return nil },
		})
	}
}

func isDropped(err error) bool { return err == etcdraft.ErrProposalDropped } //nolint:errorlint // raft does not wrap it
