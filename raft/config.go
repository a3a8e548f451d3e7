package raft

import (
	"errors"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"skep/api"
	"skep/internal/sys/vfs"
)

// Group is the compatibility mode of a raft group. All members must use the same one.
type Group uint8

const (
	// Native is a group of Skep managers only.
	Native Group = iota
	// Mixed is a group that includes stock Docker managers. It uses no PreVote, no
	// learners, only ConfChange v1, and one-second ticks. It still uses ReadIndex.
	Mixed
)

// Config configures a Node. A zero field selects its default, if it has one.
type Config struct {
	// FS and Dir locate the log and snapshots. Dir is created if needed. Only one Node may
	// use it at a time.
	FS  vfs.FS
	Dir string
	// Key is the data encryption key. Keys for the files are derived from it.
	Key [32]byte
	// OldKeys are previous keys, needed until RotateKey to Key has succeeded. They are used
	// only for reading.
	OldKeys [][32]byte
	// ID is the raft ID. If zero, the ID on disk or a new random one is used.
	ID uint64
	// NodeID and Addr are this manager's swarm node ID and advertised address. They are
	// recorded in the membership.
	NodeID, Addr string
	// Group selects the options that all members share. Default: Native.
	Group Group
	// Tick is the unit of ElectionTicks and HeartbeatTicks. Default: 80 ms, or 1 s in a
	// mixed group.
	Tick time.Duration
	// ElectionTicks is the minimum election timeout. Default: 10.
	ElectionTicks int
	// HeartbeatTicks is the heartbeat interval. Default: 1.
	HeartbeatTicks int
	// SnapshotEntries and SnapshotBytes control how often snapshots are taken. A snapshot
	// is due when the log since the previous snapshot reaches any of:
	//
	//   - SnapshotBytes (default 64 MiB);
	//   - 16 MiB and half the previous snapshot's size;
	//   - SnapshotEntries (default 10,000) and twice the previous snapshot's size.
	SnapshotEntries, SnapshotBytes uint64
	// KeepEntries is the number of entries retained before a snapshot for slow followers.
	// Default: 500.
	KeepEntries uint64
	// KeepSnapshots is the number of snapshots retained in addition to the newest.
	KeepSnapshots uint64
	// SegmentBytes is the size at which the log starts a new file. Default: 16 MiB.
	SegmentBytes int64
	// Transport carries messages to other members. It may be nil for a single member.
	Transport Transport
	// Join describes the existing group to join. It is used until the log contains the
	// membership. If Join is nil and there is no log, a new group is bootstrapped.
	Join *JoinInfo
	// ForceNew recovers from a permanent loss of quorum. It commits the whole log and
	// permanently removes all other members. If there are none, it only updates this
	// member's address.
	ForceNew bool
	// StateMachine is the replicated state.
	StateMachine StateMachine
	// Log receives this package's messages and, at debug level, the raft library's.
	// Default: discarded.
	Log *slog.Logger
	// Metrics is where the node's metrics are registered while it runs. Default: none.
	Metrics prometheus.Registerer
}

// JoinInfo is the leader's response to a join request.
type JoinInfo struct {
	// ID is the raft ID assigned to this node.
	ID uint64
	// Members includes this node. Removed lists the IDs of former members.
	Members []*api.RaftMember
	Removed []uint64
}

func (c Config) withDefaults() (Config, error) {
	switch {
	case c.FS == nil:
		return c, errors.New("raft: Config.FS is missing")
	case c.Dir == "":
		return c, errors.New("raft: Config.Dir is missing")
	case c.StateMachine == nil:
		return c, errors.New("raft: Config.StateMachine is missing")
	case c.Join != nil && (c.Join.ID == 0 || c.ID != 0 && c.ID != c.Join.ID):
		return c, errors.New("raft: Config.Join.ID is missing or differs from Config.ID")
	case c.Join != nil && c.ForceNew:
		return c, errors.New("raft: Config.Join and Config.ForceNew are mutually exclusive")
	case c.Key == [32]byte{}:
		return c, errors.New("raft: Config.Key is missing")
	}
	if c.Tick == 0 {
		c.Tick = 80 * time.Millisecond
		if c.Group == Mixed {
			c.Tick = time.Second
		}
	}
	if c.ElectionTicks == 0 {
		c.ElectionTicks = 10
	}
	if c.HeartbeatTicks == 0 {
		c.HeartbeatTicks = 1
	}
	t := c.tuning().withDefaults()
	c.SnapshotEntries, c.KeepSnapshots, c.KeepEntries = t.SnapshotEntries, t.KeepSnapshots, t.KeepEntries
	if c.SnapshotBytes == 0 {
		c.SnapshotBytes = 64 << 20
	}
	if c.Transport == nil {
		c.Transport = nopTransport{}
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return c, nil
}
