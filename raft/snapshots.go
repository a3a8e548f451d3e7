package raft

import (
	"context"
	"errors"
	"io"
	"path"
	"slices"
	"syscall"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"skep/raft/snap"
)

// logGrowth measures the log applied since the last snapshot.
type logGrowth struct{ entries, bytes uint64 }

func (g *logGrowth) add(e *raftpb.Entry) {
	g.entries++
	g.bytes += entrySize(e)
}

// Snapshot thresholds; see Config.SnapshotEntries.
const largeLogBytes, minLogRatio = 16 << 20, 2

// snapshotDue weighs the cost of rewriting a snapshot of the given size against that of
// keeping the log in memory and replaying it at startup.
func (g *logGrowth) snapshotDue(entries, bytes, size uint64) bool {
	return g.bytes >= min(bytes, max(size/2, largeLogBytes)) || g.entries >= entries && g.bytes >= minLogRatio*size
}

// requestSnapshot asks the applier to take a snapshot even if none is due.
func (n *Node) requestSnapshot() {
	if !n.snapshotRequested.Swap(true) {
		n.applies.put(applyRequest{snapshot: true})
	}
}

// maybeSnapshot starts a snapshot if one is due and none is being written.
func (a *applier) maybeSnapshot(ctx context.Context, last *raftpb.Entry) error {
	if last.GetIndex() < a.recoveredIndex {
		return nil // do not slow down the replay at startup
	}
	if !a.growth.snapshotDue(a.tuning.Load().SnapshotEntries, a.cfg.SnapshotBytes, a.snapshotSize.Load()) || a.writing.Swap(true) {
		return nil
	}
	return a.startSnapshot(ctx, last)
}

// startSnapshot captures the state and writes it in the background. The caller must
// have set a.writing.
func (a *applier) startSnapshot(ctx context.Context, last *raftpb.Entry) error {
	members := a.members.Load()
	if a.acceptedIndex.Load() > last.GetIndex() {
		// A received snapshot is about to replace this state.
		a.writing.Store(false)
		return nil
	}
	state, err := a.cfg.StateMachine.Snapshot()
	if err != nil {
		return err
	}
	meta := snap.Meta{
		Index: last.GetIndex(), Term: last.GetTerm(),
		Conf: members.conf, Members: members.members, Removed: members.removed,
		ID: a.id, Owner: a.cfg.NodeID,
	}
	a.growth = logGrowth{}
	a.group.Go(func() error {
		defer func() {
			a.writing.Store(false)
			select {
			case a.rotation.written <- struct{}{}:
			default:
			}
		}()
		return a.writeSnapshot(ctx, meta, state)
	})
	return nil
}

// writeSnapshot writes a snapshot and compacts the log. It keeps the previous snapshot
// and the log since then, in case the new file is later damaged.
func (n *Node) writeSnapshot(ctx context.Context, meta snap.Meta, state Snapshot) error {
	began := time.Now()
	size, err := n.snapshots.Write(meta, func(w io.Writer) error {
		_, err := state.WriteAtEase(&contextWriter{ctx: ctx, w: w}, func() {})
		return err
	})
	switch {
	case ctx.Err() != nil:
		return nil
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		// The log still has everything. Try again when the next snapshot is due.
		n.cfg.Log.Error("no space for a raft snapshot; free some disk space, the log keeps growing until a later snapshot succeeds",
			"raft.id", n.id, "raft.index", meta.Index, "dir", n.cfg.Dir, "error", err)
		return nil
	case err != nil:
		return fatal(err)
	}
	n.snapshotSize.Store(uint64(size))
	n.metrics.snapshots.Observe(time.Since(began).Seconds())
	n.incoming.mu.Lock() // excludes a concurrent install
	defer n.incoming.mu.Unlock()
	previous := n.mem.snapshotIndex()
	keep := []uint64{previous}
	if ahead := n.acceptedIndex.Load(); ahead > previous {
		keep = append(keep, ahead) // being installed, and may already be renamed
	}
	if meta.Index < previous {
		if err := n.snapshots.Tidy(keep...); err != nil {
			n.cfg.Log.Error("failed to remove old raft snapshots; will retry after the next snapshot", "error", err)
		}
		return nil // a received snapshot is newer
	}
	n.mem.compact(n.raftSnapshot(meta), n.keepEntries(meta.Index), keepBytes)
	older, err := n.retainedSnapshots(meta.Index)
	if err == nil {
		err = n.snapshots.Tidy(slices.Concat(keep, older, []uint64{meta.Index})...)
	}
	if err := errors.Join(err, n.log.Release(previous)); err != nil {
		n.cfg.Log.Error("failed to remove old raft files; will retry after the next snapshot", "error", err)
	}
	n.cfg.Log.Debug("raft snapshot written", "raft.index", meta.Index, "bytes", size, "took", time.Since(began))
	return nil
}

// raftSnapshot converts meta for the RawNode. Data holds the file name.
func (n *Node) raftSnapshot(meta snap.Meta) *raftpb.Snapshot {
	return &raftpb.Snapshot{
		Data:     []byte(path.Base(n.snapshots.File(meta.Index))),
		Metadata: &raftpb.SnapshotMetadata{Index: &meta.Index, Term: &meta.Term, ConfState: meta.Conf},
	}
}

// contextWriter fails once ctx is done, so shutdown does not wait for a snapshot.
type contextWriter struct {
	ctx context.Context
	w   io.Writer
}

func (w *contextWriter) Write(p []byte) (int, error) {
	if err := w.ctx.Err(); err != nil {
		return 0, err
	}
	return w.w.Write(p)
}
