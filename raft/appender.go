package raft

import (
	"context"
	"errors"
	"time"

	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"skep/model"
	"skep/raft/snap"
	"skep/raft/wal"
)

// runAppender persists the entries that the loop queues. The next batch accumulates
// while the current one is being synced.
func (n *Node) runAppender(ctx context.Context) error {
	for {
		msgs, ok := n.appends.wait(ctx)
		if !ok {
			return nil
		}
		if err := n.rekey(); err != nil {
			return err
		}
		n.appendStart.Store(n.elapsed())
		err := n.appendAll(ctx, msgs)
		n.appendStart.Store(0)
		if err != nil {
			return err
		}
	}
}

// appendAll persists msgs in order. A snapshot replaces the whole log, so the messages
// before it are flushed first.
func (n *Node) appendAll(ctx context.Context, msgs []*raftpb.Message) error {
	from := 0
	for i, m := range msgs {
		if etcdraft.IsEmptySnap(m.GetSnapshot()) {
			continue
		}
		if i > from {
			if err := n.appendBatch(ctx, msgs[from:i]); err != nil {
				return err
			}
		}
		from = i // the message's entries follow its snapshot
		if err := n.install(ctx, m); err != nil {
			return err
		}
	}
	select {
	case <-ctx.Done():
		return nil // a snapshot may not have been restored
	default:
	}
	return n.appendBatch(ctx, msgs[from:])
}

func (n *Node) appendBatch(ctx context.Context, msgs []*raftpb.Message) error {
	dirty, entries := false, 0
	for _, m := range msgs {
		dirty = n.log.Append(hardState(m), m.GetEntries())
		entries += len(m.GetEntries())
	}
	if dirty {
		began := time.Now()
		size := 0
		written, err := n.retryWhileFull(ctx, func() (err error) {
			size, err = n.log.Flush()
			return err
		})
		if err != nil || !written {
			return err
		}
		n.metrics.flushed(time.Since(began), entries, size)
	}
	var answers []event
	var others []*raftpb.Message
	for _, m := range msgs {
		n.mem.append(m.GetEntries())
		for _, r := range m.GetResponses() {
			if r.GetTo() == n.id {
				answers = append(answers, event{msg: r})
			} else {
				others = append(others, r)
			}
		}
	}
	if len(others) > 0 {
		n.cfg.Transport.Send(others)
	}
	if len(answers) > 0 {
		n.events.put(answers...)
	}
	return nil
}

const diskFullRetry = time.Second

// retryWhileFull calls write until it no longer fails for lack of space. Meanwhile
// nothing is acknowledged, and the loop tries to transfer leadership. It returns false
// if ctx is done first.
func (n *Node) retryWhileFull(ctx context.Context, write func() error) (bool, error) {
	err := write()
	if err == nil {
		return true, nil
	}
	if !diskFull(err) {
		return false, fatal(err)
	}
	n.cfg.Log.Error("raft log disk is full; this manager acknowledges no writes until space is freed", "raft.id", n.id, "dir", n.cfg.Dir, "error", err)
	reason := model.Errorf(model.Unavailable, "the raft log disk is full (%w): free some space in %s and this manager will resume", err, n.cfg.Dir)
	n.full.Store(&reason)
	defer n.full.Store(nil)
	retry := time.NewTicker(diskFullRetry)
	defer retry.Stop()
	for {
		select {
		case <-retry.C:
		case <-ctx.Done():
			return false, nil
		}
		switch err := write(); {
		case err == nil:
			n.cfg.Log.Info("raft log disk has free space again", "raft.id", n.id)
			return true, nil
		case !diskFull(err):
			return false, fatal(err)
		}
	}
}

// diskFull reports whether err is an out-of-space error that is safe to retry.
func diskFull(err error) bool { return errors.Is(err, wal.ErrFull) || errors.Is(err, snap.ErrFull) }

// hardState returns the hard state in a MsgStorageAppend, or nil if it has none.
func hardState(m *raftpb.Message) *wal.HardState {
	if m.Term == nil && m.Vote == nil && m.Commit == nil {
		return nil
	}
	return &wal.HardState{Term: m.GetTerm(), Vote: m.GetVote(), Commit: m.GetCommit()}
}
