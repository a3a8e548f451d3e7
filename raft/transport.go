package raft

import (
	"slices"
	"sync"

	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"skep/api"
	"skep/model"
)

// ErrRemoved reports that a member was permanently removed from the group.
var ErrRemoved error = model.Errorf(model.NotFound, "raft: member was removed from the cluster")

// Transport carries messages to the other members. Its methods must be safe for
// concurrent use and must not block.
type Transport interface {
	// SetMembers sets the current members, including this one. Connections to other peers
	// are closed.
	SetMembers(members []*api.RaftMember)
	// Send queues messages, preserving their order per receiver. It reports dropped
	// messages with [Node.ReportUnreachable]. For a MsgSnap, it reads the data from
	// [Node.OpenSnapshot] and reports the result with [Node.ReportSnapshot].
	Send(messages []*raftpb.Message)
	// Tell signals that [Node.Had] has changed. The transport delivers the new value to
	// every peer's [Node.Told].
	Tell()
}

// nopTransport is used when Config.Transport is nil.
type nopTransport struct{}

func (nopTransport) SetMembers([]*api.RaftMember) {}
func (nopTransport) Send([]*raftpb.Message)       {}
func (nopTransport) Tell()                        {}

// connectivity holds the transport's latest report for each member.
type connectivity struct {
	mu   sync.Mutex
	byID map[uint64]bool
}

// set reports whether the value changed.
func (c *connectivity) set(id uint64, reachable bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if prev, known := c.byID[id]; known && prev == reachable {
		return false
	}
	if c.byID == nil {
		c.byID = map[uint64]bool{}
	}
	c.byID[id] = reachable
	return true
}

// prune drops the entries of non-members.
func (c *connectivity) prune(m *membership) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id := range c.byID {
		if m.find(id) == nil {
			delete(c.byID, id)
		}
	}
}

func (c *connectivity) get(id uint64) (reachable, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	reachable, known = c.byID[id]
	return reachable, known
}

// ID returns the raft id of this member.
func (n *Node) ID() uint64 { return n.id }

// Learner reports whether id is a non-voting member.
func (n *Node) Learner(id uint64) bool {
	return slices.Contains(n.members.Load().conf.GetLearners(), id)
}

// ReportUnreachable reports that messages to a member were lost.
func (n *Node) ReportUnreachable(id uint64) {
	if n.connectivity.set(id, false) {
		n.changed.notify()
	}
	n.events.put(event{do: func(l *loop) error { l.raw.ReportUnreachable(id); return nil }})
}

// ReportReachable reports that a member is connected or has sent a message.
func (n *Node) ReportReachable(id uint64) {
	if n.connectivity.set(id, true) {
		n.changed.notify()
		n.events.put(event{do: func(l *loop) error {
			if id == l.lead {
				l.retryReads() // pending requests may have been lost
			}
			return nil
		}})
	}
}

// ReportSnapshot reports the result of sending a snapshot to a member.
func (n *Node) ReportSnapshot(id uint64, ok bool) {
	status := etcdraft.SnapshotFailure
	if ok {
		status = etcdraft.SnapshotFinish
	}
	n.events.put(event{do: func(l *loop) error { l.raw.ReportSnapshot(id, status); return nil }})
}

// Removed reports that a peer rejected this member as removed. Run then returns
// ErrRemoved.
func (n *Node) Removed() {
	n.events.put(event{do: func(*loop) error { return ErrRemoved }})
}

// Changed returns a channel that is closed when the leader, the membership or the
// reachability of a member may have changed.
func (n *Node) Changed() <-chan struct{} { return n.changed.wait() }
