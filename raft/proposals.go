package raft

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// proposals holds gathered data that has not been passed to the RawNode yet.
type proposals struct {
	queue      [][]byte
	gatheredAt time.Time // when it was gathered
}

// syncing reports whether a batch is being written. Proposals stay with the state
// machine meanwhile: proposing earlier would not apply them sooner, and would send
// more, smaller messages.
func (l *loop) syncing() bool { return l.unsynced > 0 }

// wakeups returns the channel that Wake signals, or nil while the loop cannot propose.
func (l *loop) wakeups() <-chan struct{} {
	if !l.isLeader() || l.syncing() || len(l.queue) > 0 {
		return nil
	}
	return l.wakeup
}

// gather fetches the state machine's proposals if Wake was called.
func (l *loop) gather() {
	select {
	case <-l.wakeup:
	default:
		return
	}
	l.queue, l.gatheredAt = l.cfg.StateMachine.Gather(l.term), time.Now()
}

// propose passes queued proposals to the RawNode, up to maxUncommitted. It gathers only
// once per call, so that a stream of writers cannot delay the sync.
func (l *loop) propose() {
	if !l.isLeader() || l.syncing() {
		return
	}
	if len(l.queue) == 0 {
		l.gather()
	}
	for taken, size := l.nextBatch(); taken > 0; taken, size = l.nextBatch() {
		entries := make([]*raftpb.Entry, taken)
		for i, data := range l.queue[:taken] {
			entries[i] = &raftpb.Entry{Data: data}
		}
		if err := l.raw.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: &l.id, Entries: entries}); err != nil {
			// A leadership transfer is in progress. The proposals are rejected if it succeeds and
			// retried if it fails.
			return
		}
		l.queue = l.queue[taken:]
		l.uncommitted += size
		l.metrics.proposed(taken, l.gatheredAt)
	}
	if len(l.queue) == 0 {
		l.queue = nil
	}
}

// nextBatch returns the number and size of the proposals that fit in one MsgProp. If
// nothing is uncommitted, the first proposal always fits.
func (l *loop) nextBatch() (n, size int) {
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

// refuse rejects the queued proposals after leadership is lost.
func (l *loop) refuse() {
	l.refused.add(l.queue...)
	l.queue = nil
}

// reportRefused returns rejected proposals to the state machine. It must come after
// Follow, or the state machine would keep building on them.
func (n *Node) reportRefused() {
	if data := n.refused.take(); len(data) > 0 {
		n.cfg.StateMachine.Refused(data)
	}
}
