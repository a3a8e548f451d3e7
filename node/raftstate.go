package node

import (
	"context"
	"fmt"
	"log/slog"
)

// raftOpened records the raft ID, so that a lost log is detected on the next start.
func (n *node) raftOpened(id uint64) error {
	n.joiningRaft = false
	return n.dir.edit(func(s *state) bool {
		if s.RaftID == id {
			return false
		}
		s.RaftID = id
		return true
	})
}

// archiveRaftLog moves aside the log of a manager that was removed from the raft group,
// whose raft ID must never be reused. The node then joins as a new member or becomes a
// worker. The log is only deleted once a worker certificate confirms the demotion.
func (n *node) archiveRaftLog(ctx context.Context) error {
	if err := n.dir.edit(func(s *state) bool { s.RaftID = 0; return true }); err != nil {
		return err
	}
	n.cfg.Log.InfoContext(ctx, "removed from the raft group; archiving the raft log", slog.String("dir", n.dir.join(removedDir)))
	return n.dir.rename(raftDir, removedDir)
}

// deleteManagerState deletes the raft ID, log and keys, and turns off autolock. It runs
// whenever the worker role starts, in case a crash interrupted a demotion.
func (n *node) deleteManagerState(ctx context.Context) error {
	had := false
	if err := n.dir.edit(func(s *state) bool {
		had = s.RaftID != 0
		s.RaftID = 0
		return had
	}); err != nil {
		return err
	}
	for _, name := range []string{raftDir, removedDir, layersDir} {
		if err := n.dir.remove(name); err != nil {
			return fmt.Errorf("remove the raft log after demotion: %w", err)
		}
	}
	if err := n.dir.setFormat(baseFormat); err != nil { // a worker may go back to an earlier release
		return err
	}
	if had {
		n.cfg.Log.InfoContext(ctx, "this node is a worker now", slog.String("node.id", n.identity.NodeID()))
	}
	return n.files.ForgetRaftKeys()
}
