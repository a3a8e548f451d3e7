package raft

import (
	"context"
	"errors"
	"fmt"
	"time"

	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"skep/model"
	"skep/raft/seal"
	"skep/raft/wal"
)

// rotation is the state of RotateKey.
type rotation struct {
	keys *seal.Ring
	sem  chan struct{} // semaphore that serializes RotateKey calls
	// written is signaled after each snapshot attempt.
	written chan struct{}
}

func newRotation(c Config) rotation {
	others := make([]seal.Key, len(c.OldKeys))
	for i, key := range c.OldKeys {
		others[i] = key
	}
	return rotation{
		keys: seal.NewRing(c.Key, others...), sem: make(chan struct{}, 1), written: make(chan struct{}, 1),
	}
}

// rotateRetry is RotateKey's polling interval.
const rotateRetry = time.Second

// RotateKey switches to a new encryption key. It starts a new log segment, takes
// snapshots, and returns nil once no file needs an old key. It blocks while the disk is
// full.
//
// The caller must first persist key as the next Config.Key, and must keep the previous
// key in Config.OldKeys until RotateKey succeeds. After an error or a crash, call it
// again to resume.
func (n *Node) RotateKey(ctx context.Context, key [32]byte) error {
	if key == [32]byte{} {
		return errors.New("raft: RotateKey without a key")
	}
	select {
	case n.rotation.sem <- struct{}{}:
		defer func() { <-n.rotation.sem }()
	case <-ctx.Done():
		return model.Errorf(model.Unavailable, "rotate the raft log key: another rotation is in progress: %w", context.Cause(ctx))
	}
	n.rotation.keys.Rotate(key)
	retry := time.NewTicker(rotateRetry)
	defer retry.Stop()
	for {
		old, err := n.oldKeys()
		if err != nil {
			return err
		}
		if !old {
			n.rotation.keys.Forget()
			return nil
		}
		n.appends.wake() // see rekey
		n.requestSnapshot()
		select {
		case <-n.rotation.written:
		case <-retry.C:
		case <-n.done:
			return model.Errorf(model.Unavailable, "rotate the raft log key: this manager has stopped; the rotation resumes when it restarts")
		case <-ctx.Done():
			return model.Errorf(model.Unavailable, "rotate the raft log key: interrupted, retry to resume: %w", context.Cause(ctx))
		}
	}
}

// oldKeys reports whether any file is encrypted with an old key.
func (n *Node) oldKeys() (bool, error) {
	if _, old := n.log.OldKeys(); old {
		return true, nil
	}
	if n.incoming.oldKeys(n.rotation.keys.Current()) {
		return true, nil
	}
	old, err := n.snapshots.OldKeys()
	if err != nil {
		return false, fmt.Errorf("rotate the raft log key: %w", err)
	}
	return len(old) > 0, nil
}

// rekey starts a new segment if the key has changed. It runs on the appender. If the
// disk is full, RotateKey triggers it again later.
func (n *Node) rekey() error {
	if err := n.log.Rekey(); err != nil && !errors.Is(err, wal.ErrFull) {
		return fatal(err)
	}
	return nil
}

// forceSnapshot takes a snapshot at the applied index even if none is due.
func (a *applier) forceSnapshot(ctx context.Context) error {
	index := a.applied.Load()
	if index == 0 {
		return nil // nothing is applied yet
	}
	term, err := a.mem.Term(index)
	switch {
	case errors.Is(err, etcdraft.ErrUnavailable), errors.Is(err, etcdraft.ErrCompacted):
		// The entry is not on the local disk yet, or a received snapshot is about to be
		// restored. The requester retries.
		return nil
	case err != nil:
		return fmt.Errorf("take a snapshot at entry %d of the raft log: %w", index, err)
	}
	if a.writing.Swap(true) {
		return nil // another one is being written
	}
	if err := a.startSnapshot(ctx, &raftpb.Entry{Index: &index, Term: &term}); err != nil {
		return fmt.Errorf("take a snapshot at entry %d of the raft log: %w", index, err)
	}
	return nil
}
