package node

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/ca"
	"skep/manager"
	"skep/store"
)

const (
	// lockRetry is the delay before a failed autolock step is retried.
	lockRetry = 5 * time.Second
	// The timeout and least number of attempts for fetching the unlock key from another manager.
	fetchKeyTimeout, fetchKeyAttempts = time.Second, 5
)

// locker keeps the key file encrypted according to the cluster's autolock setting, and
// replaces keys that were once stored unencrypted. It works from the state on disk, so
// it resumes after a crash.
type locker struct {
	files *ca.Files
	// rotate re-encrypts the raft log with key. On success no older key is needed.
	rotate func(ctx context.Context, key [ca.RaftKeySize]byte) error
	// renew starts a certificate renewal with a new key and returns immediately.
	renew func()
	// renewed returns a channel that is closed when the certificate changes.
	renewed func() <-chan struct{}
	log     *slog.Logger
	// lockChanged signals that the unlock key may have changed.
	lockChanged chan struct{}
}

// follow applies each change of the cluster's unlock key until ctx is canceled.
func (l *locker) follow(ctx context.Context, s *store.Store, clusterID string) {
	const buffer = 1 // only the latest version matters
	head, sub := s.Subscribe(buffer, store.ObjectKey(store.KindCluster, clusterID))
	defer sub.Close()
	for {
		wait := time.Duration(0)
		if cluster, ok := head.Clusters.Get(clusterID); ok {
			if err := l.lock(cluster); err != nil {
				l.log.ErrorContext(ctx, "failed to apply autolock to the key file; retrying", slog.Any("error", err))
				wait = lockRetry
			}
		}
		if !await(ctx, wait, sub.Ready(), nil) {
			return
		}
		if _, resync := sub.Take(); resync {
			sub.Resync()
		}
		head = s.Read()
	}
}

// lock encrypts the key file with the cluster's unlock key, or decrypts it if there is
// none.
func (l *locker) lock(cluster *api.Cluster) error {
	key, err := ca.UnlockKeyIn(cluster)
	if err != nil {
		return err
	}
	if err := l.files.SetKEK(cluster.GetMeta().GetVersion().GetIndex(), key.Bytes()); err != nil {
		return err
	}
	select {
	case l.lockChanged <- struct{}{}:
	default:
	}
	return nil
}

// rotateExposedKeys replaces keys that were stored unencrypted, until ctx is canceled.
// It runs apart from follow because a rotation can take a long time.
func (l *locker) rotateExposedKeys(ctx context.Context) {
	for {
		renewed := l.renewed()
		wait := time.Duration(0)
		if err := l.replaceKeys(ctx); err != nil && ctx.Err() == nil {
			l.log.ErrorContext(ctx, "failed to rotate the raft log key; retrying", slog.Any("error", err))
			wait = lockRetry
		}
		if !await(ctx, wait, l.lockChanged, renewed) {
			return
		}
	}
}

// replaceKeys replaces the keys that the key file marks for replacement.
func (l *locker) replaceKeys(ctx context.Context) error {
	for {
		current, err := l.files.LockState()
		if err != nil {
			return err
		}
		if current.Locked && current.Renew {
			l.renew()
		}
		if !current.Rotate {
			return nil
		}
		keys, err := l.files.BeginRotation()
		if err != nil {
			return err
		}
		if err := l.rotate(ctx, *keys.Pending); err != nil {
			return err
		}
		if err := l.files.FinishRotation(); err != nil {
			return err
		}
		l.log.InfoContext(ctx, "rotated the raft log key")
	}
}

// await waits for a, for b or, if wait is positive, for that duration. It returns false
// if ctx is canceled first.
func await(ctx context.Context, wait time.Duration, a, b <-chan struct{}) bool {
	var timeout <-chan time.Time
	if wait > 0 {
		timer := time.NewTimer(wait)
		defer timer.Stop()
		timeout = timer.C
	}
	select {
	case <-a:
	case <-b:
	case <-timeout:
	case <-ctx.Done():
		return false
	}
	return true
}

// startLocker runs a locker for m until ctx is canceled.
func (n *node) startLocker(ctx context.Context, m *manager.Manager, run func(func() error)) {
	l := &locker{
		files: n.files, log: n.cfg.Log, lockChanged: make(chan struct{}, 1),
		rotate: m.RotateRaftKey, renewed: n.identity.Changed,
		renew: func() {
			// A pending role change renews the key anyway, and must not be reverted.
			role := n.identity.Role()
			if self, ok := m.Store().Read().Nodes.Get(n.identity.NodeID()); ok && self.GetRole() == role {
				n.certs.renewer.Renew(role)
			}
		},
	}
	run(func() error { l.follow(ctx, m.Store(), n.identity.ClusterID()); return nil })
	run(func() error { l.rotateExposedKeys(ctx); return nil })
}

// adoptUnlockKey fetches the unlock key for a manager without a log, so that its raft
// key is never stored unencrypted. If no manager responds, the locker applies the key
// once it has been replicated.
func (n *node) adoptUnlockKey(ctx context.Context, own string) error {
	if n.rootKey != nil {
		return nil // this is the first manager
	}
	if found, err := n.dir.has(raftDir); err != nil || found {
		return err
	}
	others := n.conn.otherManagers(own)()
	if len(others) == 0 {
		return nil
	}
	for attempt := range max(fetchKeyAttempts, len(others)) {
		version, key, err := n.fetchUnlockKey(ctx, others[attempt%len(others)])
		if err == nil {
			return n.files.SetKEK(version, key.Bytes())
		}
		n.cfg.Log.WarnContext(ctx, "failed to fetch the unlock key from another manager", slog.Any("error", err))
		if code := status.Code(err); ctx.Err() != nil || code != codes.Unavailable && code != codes.DeadlineExceeded {
			break // other managers would respond the same way
		}
	}
	return nil //nolint:nilerr // logged above; the locker applies the key later
}

// fetchUnlockKey requests the unlock key from the manager at addr.
func (n *node) fetchUnlockKey(ctx context.Context, addr string) (version uint64, key ca.UnlockKey, err error) {
	ctx, cancel := context.WithTimeout(ctx, fetchKeyTimeout)
	defer cancel()
	conn, err := n.conn.dialManager(addr)
	if err != nil {
		return 0, key, err
	}
	defer func() { _ = conn.Close() }()
	r, err := api.NewCAClient(conn).GetUnlockKey(ctx, &api.GetUnlockKeyRequest{})
	switch {
	case status.Code(err) == codes.Unimplemented:
		return 0, key, nil // the manager does not support autolock
	case err != nil:
		return 0, key, fmt.Errorf("ask the manager at %s for the unlock key: %w", addr, err)
	}
	key, err = ca.UnlockKeyOf(r.GetUnlockKey())
	return r.GetVersion().GetIndex(), key, err
}
