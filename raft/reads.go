package raft

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"

	etcdraft "go.etcd.io/raft/v3"

	"skep/model"
)

// reads holds pending ReadIndex calls. One round serves all calls that were waiting
// when it started. It is owned by the loop.
type reads struct {
	waiting  []read
	inFlight map[uint64][]read // by round
	round    uint64
	ticks    int // since the last round
	// epoch makes request contexts unique across restarts. Without it, a new round could
	// receive the stale answer to an earlier one.
	epoch [8]byte
}

// read is one ReadIndex call. result is buffered, so the loop never blocks on it.
type read struct {
	result chan<- uint64
	done   <-chan struct{}
}

func (r read) canceled() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

// ReadIndex returns the index that must be applied for a linearizable read. It waits
// for a leader, and fails with model.Unavailable if ctx is done first.
func (n *Node) ReadIndex(ctx context.Context) (uint64, error) {
	if index := n.localReadIndex.Load(); index != 0 {
		return index, nil
	}
	result := make(chan uint64, 1)
	n.events.put(event{read: &read{result, ctx.Done()}})
	select {
	case index := <-result:
		return index, nil
	case <-n.done:
		return 0, model.Errorf(model.Unavailable, "read from the raft log: this manager has stopped")
	case <-ctx.Done():
		return 0, model.Errorf(model.Unavailable, "read from the raft log: no leader is known: %w", context.Cause(ctx))
	}
}

// startReads starts a round for the waiting calls if a leader is known.
func (l *loop) startReads() {
	if len(l.reads.waiting) == 0 || l.lead == etcdraft.None {
		return
	}
	if l.isLeader() && l.commit < l.termStart {
		return // the commit index is not known to be current yet
	}
	l.reads.round++
	if l.reads.inFlight == nil {
		l.reads.inFlight = map[uint64][]read{}
	}
	l.reads.inFlight[l.reads.round] = l.reads.waiting
	l.reads.waiting = nil
	l.reads.ticks = 0
	l.raw.ReadIndex(l.readContext(l.reads.round))
}

// readContext returns the request context that identifies a round.
func (l *loop) readContext(round uint64) []byte {
	name := binary.BigEndian.AppendUint64(nil, round)
	return append(binary.BigEndian.AppendUint64(name, l.id), l.reads.epoch[:]...)
}

// finishReads completes the rounds in states. It ignores contexts that this process did
// not create.
func (l *loop) finishReads(states []etcdraft.ReadState) {
	for _, s := range states {
		if len(s.RequestCtx) < 8 {
			continue
		}
		round := binary.BigEndian.Uint64(s.RequestCtx)
		if !bytes.Equal(s.RequestCtx, l.readContext(round)) {
			continue
		}
		for _, r := range l.reads.inFlight[round] {
			r.result <- s.Index
		}
		delete(l.reads.inFlight, round)
	}
}

// retryReads requeues all unanswered rounds. It is called when the leader or term
// changes and when the connection to the leader is restored.
func (l *loop) retryReads() {
	for round, waiting := range l.reads.inFlight {
		l.reads.waiting = append(l.reads.waiting, waiting...)
		delete(l.reads.inFlight, round)
	}
}

// tickReads drops canceled calls and retries rounds after half an election timeout.
func (l *loop) tickReads() {
	l.reads.waiting = slices.DeleteFunc(l.reads.waiting, read.canceled)
	for round, asked := range l.reads.inFlight {
		if l.reads.inFlight[round] = slices.DeleteFunc(asked, read.canceled); len(l.reads.inFlight[round]) == 0 {
			delete(l.reads.inFlight, round)
		}
	}
	if l.reads.ticks++; l.reads.ticks >= max(l.cfg.ElectionTicks/2, 1) && len(l.reads.inFlight) > 0 {
		l.retryReads()
	}
}
