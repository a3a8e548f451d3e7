package raft

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"skep/raft/snap"
	"skep/raft/wal"
)

// offer is a fully received snapshot that raft may accept or ignore.
type offer struct {
	message  *raftpb.Message
	meta     snap.Meta
	file     *snap.Incoming
	accepted bool
	done     chan struct{} // closed once raft has stepped the message
}

// offerSnapshot steps the MsgSnap and removes the file if raft ignores it.
func (l *loop) offerSnapshot(o *offer) error {
	defer close(o.done)
	l.offered = o
	defer func() { l.offered = nil }()
	if err := l.checkRollback(o.message); err != nil {
		return err
	}
	if err := l.raw.Step(o.message); err != nil {
		return fmt.Errorf("step raft snapshot message: %w", err)
	}
	for l.raw.HasReady() {
		l.handleReady(l.raw.Ready())
	}
	if o.accepted {
		return nil
	}
	l.cfg.Log.Info("ignored an obsolete raft snapshot", "raft.index", o.meta.Index)
	l.group.Go(func() error {
		l.incoming.forget(o.file)
		if err := o.file.Discard(); err != nil {
			l.cfg.Log.Error("failed to remove an obsolete raft snapshot; will retry at the next start", "error", err)
		}
		return nil
	})
	return nil
}

// acceptSnapshot records that raft accepted s. Earlier membership changes that are
// still queued must be skipped, because s includes them.
func (l *loop) acceptSnapshot(s *raftpb.Snapshot) {
	l.offered.accepted = true
	l.restored = s.GetMetadata().GetIndex()
	l.acceptedIndex.Store(l.restored)
	l.acceptedOffers.Store(l.restored, l.offered)
}

// install resets the log and the state machine to an accepted snapshot. If the process
// crashes after the file is renamed, the next start completes the reset.
func (n *Node) install(ctx context.Context, m *raftpb.Message) error {
	index := m.GetSnapshot().GetMetadata().GetIndex()
	v, _ := n.acceptedOffers.LoadAndDelete(index)
	o, ok := v.(*offer)
	if !ok {
		return fmt.Errorf("install raft snapshot at entry %d: it was never received", index)
	}
	if done, err := n.adopt(ctx, o, hardState(m)); err != nil || !done {
		return err
	}
	r := &restoreRequest{meta: o.meta, done: make(chan error, 1)}
	n.applies.put(applyRequest{restore: r})
	select {
	case err := <-r.done:
		if err != nil {
			return err
		}
	case <-ctx.Done():
		return nil
	}
	n.cfg.Log.Info("installed a raft snapshot from the leader", "raft.index", index, "node.id", n.nodeID(o.message.GetFrom()))
	return nil
}

// adopt makes a received snapshot the newest one and resets the log to it, on disk and
// in memory. It returns false if ctx is done first.
func (n *Node) adopt(ctx context.Context, o *offer, state *wal.HardState) (bool, error) {
	if named, err := n.retryWhileFull(ctx, func() error { return n.renameReceived(o.file) }); err != nil || !named {
		return false, err
	}
	begun, err := n.retryWhileFull(ctx, func() error { return n.log.Restart(o.meta.Index, o.meta.Term, state) })
	if err != nil || !begun {
		return false, err
	}
	n.incoming.mu.Lock()
	defer n.incoming.mu.Unlock()
	n.mem.restart(n.raftSnapshot(o.meta))
	err = n.log.Release(o.meta.Index)
	if !n.writing.Load() { // otherwise writeSnapshot cleans up when it finishes
		err = errors.Join(err, n.snapshots.Tidy(o.meta.Index))
	}
	if err != nil {
		n.cfg.Log.Error("failed to remove old raft files; will retry after the next snapshot", "error", err)
	}
	return true, nil
}

// renameReceived gives a received file its final name. It holds the lock throughout, so
// that key rotation finds the file either in incoming or among the snapshots.
func (n *Node) renameReceived(file *snap.Incoming) error {
	n.incoming.mu.Lock()
	defer n.incoming.mu.Unlock()
	if err := file.Adopt(); err != nil {
		return err
	}
	n.incoming.complete = slices.DeleteFunc(n.incoming.complete, func(s *snap.Incoming) bool { return s == file })
	return nil
}

// restoreRequest asks the applier to restore an adopted snapshot.
type restoreRequest struct {
	meta snap.Meta
	done chan error
}

// restoreReceived loads the state machine and the membership from a snapshot.
func (a *applier) restoreReceived(ctx context.Context, r *restoreRequest) error {
	a.elected = 0
	a.follow()
	if _, err := a.load(r.meta.Index); err != nil {
		r.done <- err
		return err
	}
	a.cfg.StateMachine.Applied(r.meta.Index, r.meta.Term)
	a.growth = logGrowth{}
	a.applied.Store(r.meta.Index)
	set := make(chan struct{})
	a.events.put(event{do: func(l *loop) error {
		defer close(set)
		l.setMembers(&membership{conf: r.meta.Conf, members: r.meta.Members, removed: r.meta.Removed})
		l.publish()
		return nil
	}})
	select {
	case <-set:
		r.done <- nil
	case <-ctx.Done():
	}
	return nil
}
