package raft

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// proposals is what the loop has gathered and raft has not taken yet.
type proposals struct {
	queue [][]byte
	at    time.Time // when it was gathered
}

// syncing reports whether the disk of this leader writes a batch. Proposals wait with the state machine
// until it has: they would not be applied here any sooner, and only make more of the messages, each of
// which costs every member the same for one entry as for many.
func (l *loop) syncing() bool { return l.unsynced > 0 }

// calls returns what tells that the state machine has something to propose, or nil while
// nothing can be done about it.
func (l *loop) calls() <-chan struct{} {
	if !l.leads() || l.syncing() || len(l.queue) > 0 {
		return nil
	}
	return l.call
}

// gather asks the state machine for its proposals if it has any.
func (l *loop) gather() {
	select {
	case <-l.call:
	default:
		return
	}
	l.queue, l.at = l.cfg.StateMachine.Gather(l.term), time.Now()
}

// propose gives raft what there is, as far as its log of what is not committed has room. It gathers
// once: while it does, others propose more, and what there is has to get to the disk.
func (l *loop) propose() {
	if !l.leads() || l.syncing() {
		return
	}
	if len(l.queue) == 0 {
		l.gather()
	}
	for taken, size := l.next(); taken > 0; taken, size = l.next() {
		entries := make([]*raftpb.Entry, taken)
		for i, data := range l.queue[:taken] {
			entries[i] = &raftpb.Entry{Data: data}
		}
		if err := l.raw.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: &l.id, Entries: entries}); err != nil {
			// It leads and does not take them: leadership is being handed over. Either
			// that succeeds, and they are refused, or they are taken later.
			return
		}
		l.queue = l.queue[taken:]
		l.uncommitted += size
		l.metrics.proposed(taken, l.at)
	}
	if len(l.queue) == 0 {
		l.queue = nil
	}
}

// next returns how many proposals may be taken at once, and their size. If nothing is uncommitted that
// is at least one, however large.
func (l *loop) next() (n, size int) {
	limit := min(maxProposal, l.maxUncommitted-l.uncommitted)
	for _, data := range l.queue {
		if size+len(data) > limit && (n > 0 || l.uncommitted > 0) {
			break
		}
		size += len(data)
		n++
	}
	return n, size
}

// refuse gives back what raft has not taken: this member leads no more.
func (l *loop) refuse() {
	l.refused.leave(l.queue...)
	l.queue = nil
}

// tellRefused tells the state machine what was refused, after it was told to follow: one that believes that it
// leads goes on building on it.
func (n *Node) tellRefused() {
	if data := n.refused.take(); len(data) > 0 {
		n.cfg.StateMachine.Refused(data)
	}
}
