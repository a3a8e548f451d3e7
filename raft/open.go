package raft

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"time"

	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"skep/internal/sys/vfs"
	"skep/raft/seal"
	"skep/raft/snap"
	"skep/raft/wal"
)

// New opens or creates the log in cfg.Dir and restores the newest snapshot into the
// state machine. Storage errors name the file, the offset and a remedy. The caller must
// call either Run or Close.
func New(cfg Config) (*Node, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	n := &Node{
		cfg:      cfg,
		metrics:  newMetrics(cfg.Metrics),
		wakeup:   make(chan struct{}, 1),
		events:   newMailbox[event](),
		appends:  newMailbox[*raftpb.Message](),
		applies:  newMailbox[applyRequest](),
		refused:  newMailbox[[]byte](),
		done:     make(chan struct{}),
		rotation: newRotation(cfg),
		created:  time.Now(),

		maxUncommitted: maxUncommitted,
	}
	n.Tune(cfg.tuning())
	if err := n.open(); err != nil {
		return nil, err
	}
	return n, nil
}

func (n *Node) logDir() string { return path.Join(n.cfg.Dir, "log") }

func (n *Node) open() error {
	logs := wal.Config{
		FS: n.cfg.FS, Dir: n.logDir(), Keys: n.rotation.keys, SegmentBytes: n.cfg.SegmentBytes,
		ReserveDir: path.Join(n.cfg.Dir, "reserve"),
	}
	n.snapshots = snap.Dir{FS: n.cfg.FS, Path: path.Join(n.cfg.Dir, "snapshots"), Keys: logs.Keys}
	for _, dir := range []string{logs.Dir, n.snapshots.Path} {
		if err := vfs.MakeDir(n.cfg.FS, dir); err != nil {
			return fmt.Errorf("create the raft directory: %w", err)
		}
	}
	if err := n.snapshots.RemoveUnadopted(); err != nil {
		return err
	}
	newest, err := n.restoreNewest()
	if err != nil {
		return err
	}
	if newest.meta.Received {
		logs.Restart = &newest.meta.Term
	}
	log, found, err := wal.Open(logs, newest.meta.Index)
	switch {
	case errors.Is(err, wal.ErrNone) && newest.any:
		return fmt.Errorf("the raft log in %s is missing, but there are snapshots in %s: %s", logs.Dir, n.snapshots.Path, seal.AdviceRestore)
	case errors.Is(err, wal.ErrNone) && n.cfg.Join != nil:
		log, found, err = n.join(logs)
	case errors.Is(err, wal.ErrNone):
		log, found, err = n.bootstrap(logs)
	}
	if err != nil {
		return errors.Join(err, newest.damage)
	}
	n.log, n.id = log, found.ID
	if err := n.restore(logs.Dir, newest, found); err != nil {
		return errors.Join(err, log.Close())
	}
	return nil
}

// restoredSnapshot is the result of restoreNewest. meta.Index is zero if no snapshot
// was restored.
type restoredSnapshot struct {
	meta snap.Meta
	// any reports whether snapshot files exist. damage explains why newer ones were
	// skipped.
	any    bool
	damage error
}

// restoreNewest restores the newest intact snapshot, skipping damaged ones. wal.Open
// then checks that the log reaches back far enough.
func (n *Node) restoreNewest() (restoredSnapshot, error) {
	c := restoredSnapshot{meta: snap.Meta{Conf: &raftpb.ConfState{}}}
	indexes, err := n.snapshots.List()
	if err != nil {
		return c, err
	}
	c.any = len(indexes) > 0
	for _, index := range indexes {
		meta, err := n.load(index)
		var damage *seal.DamageError
		switch {
		case err == nil:
			c.meta = meta
			return c, nil
		case !errors.As(err, &damage), errors.Is(err, seal.ErrKey), errors.Is(err, seal.ErrNewer):
			return c, err
		}
		c.damage = errors.Join(c.damage, err)
	}
	return c, nil
}

// restore initializes the node from the recovered snapshot and log.
func (n *Node) restore(dir string, newest restoredSnapshot, found *wal.Recovered) error {
	if err := n.checkOwner(dir, found); err != nil {
		return err
	}
	meta := newest.meta
	if meta.Index != 0 && (meta.ID != found.ID || meta.Owner != found.Owner) {
		return fmt.Errorf("raft snapshot %s belongs to raft member %x of node %s, but the log belongs to member %x of node %s: %s",
			n.snapshots.File(meta.Index), meta.ID, meta.Owner, found.ID, found.Owner, seal.AdviceRestore)
	}
	if newest.damage != nil {
		n.cfg.Log.Error("a raft snapshot is damaged; recovering from an older snapshot and the log", "error", newest.damage, "raft.index", meta.Index)
	}
	if cut := found.Cut; cut != nil {
		n.cfg.Log.Info("truncated an incomplete write at the end of the raft log",
			"file", cut.File, "offset", cut.Offset, "bytes", cut.Bytes)
	}
	members := &membership{conf: meta.Conf, members: meta.Members, removed: meta.Removed}
	if err := n.commitLastRemoval(members, found); err != nil {
		return err
	}
	if n.cfg.ForceNew {
		if err := n.forceNew(members, found); err != nil {
			return err
		}
	}
	snapshot := &raftpb.Snapshot{}
	if meta.Index != 0 {
		snapshot = n.raftSnapshot(meta)
		n.cfg.StateMachine.Applied(meta.Index, meta.Term)
	}
	if join := n.cfg.Join; join != nil && len(members.members) == 0 {
		// Use the join response until the log provides the membership.
		members.members = join.Members
	}
	n.members.Store(members)
	n.recoveredIndex = found.LastIndex
	n.applied.Store(meta.Index)
	n.mem = newMemLog(snapshot, found.State, found.Entries)
	n.published.Store(&loopState{term: found.State.Term, commit: max(found.State.Commit, meta.Index), last: found.LastIndex})
	var err error
	if n.raw, err = etcdraft.NewRawNode(n.cfg.options(n.id, n.mem, meta.Index)); err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	n.metrics.observe(n)
	n.cfg.Log.Info("raft log opened", "raft.id", n.id, "raft.index", found.LastIndex,
		"raft.snapshot", meta.Index, "entries", len(found.Entries))
	return nil
}

// load restores the state machine from a snapshot. On error the state is unchanged.
func (n *Node) load(index uint64) (snap.Meta, error) {
	info, err := n.cfg.FS.Stat(n.snapshots.File(index))
	if err != nil {
		return snap.Meta{}, fmt.Errorf("open raft snapshot: %w", err)
	}
	r, err := n.snapshots.Open(index)
	if err != nil {
		return snap.Meta{}, err
	}
	if err := errors.Join(n.cfg.StateMachine.Restore(r, nil), r.Close()); err != nil {
		return snap.Meta{}, fmt.Errorf("restore raft snapshot %s: %w", n.snapshots.File(index), err)
	}
	n.snapshotSize.Store(uint64(info.Size()))
	return r.Meta, nil
}

// randomID returns a raft ID that is non-zero, and positive as an int64.
func randomID() (uint64, error) {
	var b [8]byte
	if _, err := rand.Read(b[:]); err != nil {
		return 0, fmt.Errorf("generate raft ID: %w", err)
	}
	return binary.LittleEndian.Uint64(b[:])>>1 | 1, nil
}

// bootstrap creates the log of a new group.
func (n *Node) bootstrap(logs wal.Config) (*wal.Log, *wal.Recovered, error) {
	id := n.cfg.ID
	if id == 0 {
		var err error
		if id, err = randomID(); err != nil {
			return nil, nil, err
		}
	}
	first, err := firstEntry(id, n.cfg.NodeID, n.cfg.Addr)
	if err != nil {
		return nil, nil, err
	}
	state := wal.HardState{Term: 1, Commit: 1}
	log, err := wal.Create(logs, id, n.cfg.NodeID, state, []*raftpb.Entry{first})
	if err != nil {
		return nil, nil, err
	}
	return log, &wal.Recovered{
		ID: id, Owner: n.cfg.NodeID, State: state, Entries: []*raftpb.Entry{first}, LastIndex: 1, LastTerm: 1,
	}, nil
}

// join creates an empty log, which the leader will fill.
func (n *Node) join(logs wal.Config) (*wal.Log, *wal.Recovered, error) {
	log, err := wal.Create(logs, n.cfg.Join.ID, n.cfg.NodeID, wal.HardState{}, nil)
	if err != nil {
		return nil, nil, err
	}
	return log, &wal.Recovered{ID: n.cfg.Join.ID, Owner: n.cfg.NodeID}, nil
}

// checkOwner checks that the log belongs to this node.
func (n *Node) checkOwner(dir string, found *wal.Recovered) error {
	switch {
	case found.Owner != n.cfg.NodeID:
		return fmt.Errorf("the raft log in %s belongs to node %s, but this is node %s: give each manager its own state directory", dir, found.Owner, n.cfg.NodeID)
	case n.cfg.Join != nil && n.cfg.Join.ID != found.ID:
		return fmt.Errorf("the raft log in %s belongs to raft member %x, but this node joined as %x: the log is from an earlier membership; remove the raft directory and join again", dir, found.ID, n.cfg.Join.ID)
	case n.cfg.ID != 0 && n.cfg.ID != found.ID:
		return fmt.Errorf("the raft log in %s belongs to raft member %x, but this is member %x: give each manager its own state directory", dir, found.ID, n.cfg.ID)
	}
	return nil
}
