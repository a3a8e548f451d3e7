package raft

import "slices"

// Tuning holds the settings that can change at run time. A zero field selects its
// default.
type Tuning struct {
	// SnapshotEntries replaces Config.SnapshotEntries.
	SnapshotEntries uint64
	// KeepSnapshots is the number of snapshots retained in addition to the newest. The
	// default and minimum is 1.
	KeepSnapshots uint64
	// KeepEntries replaces Config.KeepEntries.
	KeepEntries uint64
	// ElectionTicks lengthens the election timeout. Values below Config.ElectionTicks are
	// ignored. Members may disagree, because PreVote keeps one with a shorter timeout from
	// disrupting the group.
	ElectionTicks int
	// HeartbeatTicks is the maximum heartbeat interval while the timeout is lengthened. The
	// leader never sends fewer heartbeats per timeout than Config implies. Default: 1.
	HeartbeatTicks int
	// Group set to Mixed adapts a running native node to stock managers: new members vote
	// at once, and there are no early elections. PreVote stays on; stock managers answer it.
	Group Group
}

func (c Config) tuning() Tuning {
	return Tuning{SnapshotEntries: c.SnapshotEntries, KeepSnapshots: c.KeepSnapshots, KeepEntries: c.KeepEntries}
}

func (t Tuning) withDefaults() Tuning {
	if t.SnapshotEntries == 0 {
		t.SnapshotEntries = 10_000
	}
	if t.KeepEntries == 0 {
		t.KeepEntries = 500
	}
	t.KeepSnapshots = max(t.KeepSnapshots, 1)
	return t
}

// Tune replaces the current settings, starting with the next tick and snapshot.
func (n *Node) Tune(t Tuning) {
	t = t.withDefaults()
	n.tuning.Store(&t)
}

// retainedSnapshots returns the older snapshots to keep for KeepSnapshots. It omits
// those with an old key, so that key rotation can finish.
func (n *Node) retainedSnapshots(newest uint64) ([]uint64, error) {
	keep := n.tuning.Load().KeepSnapshots
	if keep == 1 {
		return nil, nil
	}
	all, err := n.snapshots.List()
	if err != nil {
		return nil, err
	}
	sealed, err := n.snapshots.OldKeys()
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(index uint64) bool { return index >= newest || slices.Contains(sealed, index) })
	return all[:min(keep, uint64(len(all)))], nil
}
