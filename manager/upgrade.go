package manager

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"skep/api"
	"skep/internal/access/featuregate"
	"skep/internal/docker/takeover"
	"skep/internal/state"
	"skep/internal/sys/version"
	"skep/store"
)

// upgradeInterval is how often a manager looks whether an upgrade that is under way has ended.
const upgradeInterval = time.Second

// errGateWaits ends the transaction that would record the release too early.
var errGateWaits = errors.New("a manager is down, or does not run this release")

// Release returns the release to which every manager has been upgraded, as of this manager's state. It does not read
// the store.
func (m *Manager) Release() version.Release { return version.Release(m.release.Load()) }

// followRelease keeps Release and the state directory up to date with the swarm's record, until ctx is done. While this
// manager leads, it also writes that record once it is due.
func (m *Manager) followRelease(ctx context.Context) {
	_, sub := m.store.Subscribe(1, store.ObjectKey(store.KindResource, state.ReleaseKind))
	defer sub.Close()
	for {
		if m.Leading() {
			m.openGate(ctx)
		}
		err := m.adoptRelease()
		if err != nil {
			m.cfg.Log.WarnContext(ctx, "failed to mark the state directory as upgraded; retrying", slog.Any("error", err))
		}
		var retry <-chan time.Time
		if err != nil || m.Release() < version.Current {
			retry = time.After(upgradeInterval)
		}
		select {
		case <-sub.Ready():
		case <-retry:
		case <-ctx.Done():
			return
		}
		if _, resync := sub.Take(); resync {
			sub.Resync()
		}
	}
}

// adoptRelease makes this manager act on the record in its state.
func (m *Manager) adoptRelease() error {
	recorded := featuregate.RecordedRelease(m.store.Read())
	m.release.Store(uint32(recorded))
	if recorded == 0 {
		return nil
	}
	return m.cfg.Upgraded(recorded)
}

// openGate records this release if every manager runs it. A failure, as on a full disk, must not end the leader's term:
// followRelease tries again.
func (m *Manager) openGate(ctx context.Context) {
	if s := m.store.Read(); featuregate.RecordedRelease(s) >= version.Current || !m.allUpgraded(s) {
		return
	}
	err := m.recordRelease(ctx)
	if err == nil {
		m.cfg.Log.InfoContext(ctx, "every manager runs this release; earlier ones can no longer be managers of this swarm")
		return
	}
	if ctx.Err() == nil && !errors.Is(err, errGateWaits) {
		m.cfg.Log.WarnContext(ctx, "failed to record the upgrade; retrying", slog.Any("error", err))
	}
}

func (m *Manager) recordRelease(ctx context.Context) error {
	// This comes first, so that no crash leaves the only copy of the record where the previous release would open it.
	if err := m.cfg.Upgraded(version.Current); err != nil {
		return fmt.Errorf("mark the state directory: %w", err)
	}
	if err := m.store.Update(ctx, func(tx *store.Tx) error {
		if !m.allUpgraded(tx.Snapshot) { // a manager may have joined, or a revert begun
			return errGateWaits
		}
		return featuregate.RecordRelease(tx)
	}); err != nil {
		return err
	}
	return m.adoptRelease()
}

// allUpgraded reports whether every manager is up and runs this release. One that is down may be going back.
func (m *Manager) allUpgraded(s *store.Snapshot) bool {
	status := group{m}.status()
	for _, member := range status.Members {
		reported, _ := m.versions.get(member.GetNodeId())
		isUp := member.GetRaftId() == status.ID || member.GetStatus().GetReachability() == api.RaftMemberStatus_REACHABLE
		if !isUp || version.ReleaseOf(reported) < version.Current {
			return false
		}
	}
	return !takeover.Mixed(s) // during a finish or a revert, Docker's managers are not all in raft
}
