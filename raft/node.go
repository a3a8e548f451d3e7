package raft

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/sync/errgroup"

	"skep/raft/snap"
	"skep/raft/wal"
)

// Node is one member of a raft group.
type Node struct {
	cfg            Config
	id             uint64
	log            *wal.Log // written only by the appender
	mem            *memLog
	raw            *etcdraft.RawNode // owned by the loop
	recoveredIndex uint64            // last index in the log at startup
	metrics        *metrics
	group          *errgroup.Group // all goroutines of Run

	maxUncommitted int // limit on uncommitted proposals, in bytes

	snapshots         snap.Dir
	snapshotSize      atomic.Uint64 // bytes in the newest snapshot
	writing           atomic.Bool   // a snapshot is being written
	snapshotRequested atomic.Bool   // a snapshot request is queued for the applier
	compacting        atomic.Bool   // see Compact
	tuning            atomic.Pointer[Tuning]
	rotation          rotation
	incoming          incoming
	acceptedOffers    sync.Map // index to *offer, accepted but not yet installed

	wakeup  chan struct{}             // the state machine has something to propose
	events  *mailbox[event]           // to the loop
	appends *mailbox[*raftpb.Message] // to the appender
	applies *mailbox[applyRequest]    // to the applier
	refused *mailbox[[]byte]          // proposals for StateMachine.Refused

	published      atomic.Pointer[loopState]
	followers      atomic.Pointer[map[uint64]progress] // nil unless leader
	connectivity   connectivity
	watermarks     watermarks
	changed        signal
	appendStart    atomic.Int64 // elapsed() when the current write started; 0 if idle
	applyStart     atomic.Int64 // the same for the applier
	created        time.Time
	members        atomic.Pointer[membership]
	full           atomic.Pointer[error] // non-nil while the disk is full
	acceptedIndex  atomic.Uint64         // index of the last accepted snapshot; members may already reflect it
	applied        atomic.Uint64
	localReadIndex atomic.Uint64 // read index of a sole voter; 0 if a ReadIndex round is needed
	started        atomic.Bool
	done           chan struct{} // Run has returned
}

// loopState is the part of the loop's state that other goroutines may read.
type loopState struct{ lead, term, commit, last uint64 }

// Run runs the member until ctx is done or a fatal error occurs. When it returns, its
// goroutines have exited and StateMachine.End has been called. It may be called only
// once.
func (n *Node) Run(ctx context.Context) (err error) {
	if n.started.Swap(true) {
		return errors.New("raft: Run called twice")
	}
	defer close(n.done)
	defer func() {
		err = errors.Join(err, n.log.Close())
	}()
	if err := n.metrics.register(); err != nil {
		return fmt.Errorf("register raft metrics: %w", err)
	}
	defer n.metrics.unregister()

	// Keep running after ctx is done until leadership has been transferred.
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	outer := ctx
	n.group, ctx = errgroup.WithContext(running)
	n.group.Go(func() error { return n.runAppender(ctx) })
	n.group.Go(func() error { return n.runApplier(ctx) })
	n.group.Go(func() error { return n.runLoop(ctx) })
	n.group.Go(func() error {
		select {
		case <-outer.Done():
			n.HandOver(ctx)
			stop()
		case <-ctx.Done():
		}
		return nil
	})
	err = n.group.Wait()
	n.reportRefused()
	n.incoming.close()
	n.cfg.StateMachine.End()
	return err
}

// Wake signals that the state machine has proposals. It does not block. The leader
// calls [StateMachine.Gather] as soon as no sync is in progress.
func (n *Node) Wake() {
	select {
	case n.wakeup <- struct{}{}:
	default:
	}
}

// Full returns an error of kind model.Unavailable while the disk is full, and nil
// otherwise. Proposals wait until there is space.
func (n *Node) Full() error {
	if err := n.full.Load(); err != nil {
		return *err
	}
	return nil
}

// fatal adds operator advice to a storage error. For a full disk, see retryWhileFull.
func fatal(err error) error {
	return fmt.Errorf("%w; this manager is stopping because it cannot persist writes: check the disk and the kernel log, then restart it; if that fails, demote and remove this node from another manager, and join again with an empty --state-dir", err)
}

// Close closes the files of a node that was never run.
func (n *Node) Close() error {
	if n.started.Swap(true) {
		return errors.New("raft: Close called after Run or Close")
	}
	close(n.done)
	return n.log.Close()
}
