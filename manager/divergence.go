package manager

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"skep/store"
)

const (
	// digestInterval is the number of log entries between state comparisons.
	digestInterval = 256
	// digestsKept limits both the open comparisons and the states queued for hashing.
	digestsKept = 16
	// digestWindow is the distance from the applied index within which digests are kept.
	digestWindow = digestsKept * digestInterval
	// tieBreakTimeout is how long to wait for the remaining voters' digests after a mismatch.
	tieBreakTimeout = 10 * time.Second
)

// divergence compares the managers' states every digestInterval entries. Run returns an error on
// a manager that differs from a majority of voters or, if there is no majority, from the leader.
// Only managers that run the same build are compared.
type divergence struct {
	tag      digestTag
	self     func() uint64
	members  func() roster
	announce func(index uint64, hash []byte)
	log      *slog.Logger

	mu          sync.Mutex
	pending     []checkpoint // waiting to be hashed, oldest first
	comparisons map[uint64]*comparison
	applied     uint64 // highest index passed to capture
	wake        chan struct{}
}

// roster holds the members' raft IDs. Learners are checked, but their digests do not count,
// because their state may be a copy of the leader's.
type roster struct {
	voters, learners []uint64
	leader           uint64
}

func (r roster) size() int { return len(r.voters) + len(r.learners) }

// checkpoint is the state after applying the entry at index.
type checkpoint struct {
	index uint64
	state *store.Snapshot
}

// comparison collects the members' digests for one index.
type comparison struct {
	digests map[uint64][]byte
	since   time.Time // when a mismatch was first seen
	logged  bool
}

// disputed reports whether a recent mismatch still awaits a verdict. Such a comparison is kept
// even outside digestWindow.
func (c *comparison) disputed() bool {
	return !c.since.IsZero() && time.Since(c.since) < 2*tieBreakTimeout
}

func newDivergence(buildID string, self func() uint64, members func() roster, announce func(uint64, []byte), log *slog.Logger) *divergence {
	return &divergence{
		tag: newDigestTag(buildID), self: self, members: members, announce: announce, log: log,
		comparisons: map[uint64]*comparison{}, wake: make(chan struct{}, 1),
	}
}

// capture queues the state at index for hashing, unless this is the only manager. It never
// blocks: if hashing falls behind, the oldest state is dropped.
func (d *divergence) capture(index uint64, state func() *store.Snapshot) {
	var now *store.Snapshot
	if d.members().size() != 1 { // 0 at startup, before the members are known
		now = state()
	}
	d.mu.Lock()
	if now != nil {
		d.pending = append(d.pending, checkpoint{index, now})
	}
	if len(d.pending) > digestsKept {
		d.pending = d.pending[1:]
	}
	d.applied = max(d.applied, index)
	for i, o := range d.comparisons {
		if !d.inWindow(i) && !o.disputed() {
			delete(d.comparisons, i)
		}
	}
	d.mu.Unlock()
	d.notify()
}

// receive records another member's digest, unless that member runs a different build.
func (d *divergence) receive(from, index uint64, hash []byte) {
	if !d.tag.matches(hash) {
		return
	}
	d.mu.Lock()
	d.record(from, index, hash)
	d.mu.Unlock()
	d.notify()
}

func (d *divergence) notify() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// inWindow reports whether index is within digestWindow of the applied index.
func (d *divergence) inWindow(index uint64) bool {
	if index > d.applied {
		return index-d.applied <= digestWindow
	}
	return d.applied-index < digestWindow
}

// record stores a digest, ignoring indexes that are not being compared. The window depends only
// on the local applied index, so a peer cannot evict digests by sending a large one.
func (d *divergence) record(from, index uint64, hash []byte) {
	o := d.comparisons[index]
	if o == nil {
		if index%digestInterval != 0 || !d.inWindow(index) {
			return
		}
		o = &comparison{digests: map[uint64][]byte{}}
		d.comparisons[index] = o
	}
	o.digests[from] = hash
}

// Run hashes and compares states until ctx is done or this manager has diverged.
func (d *divergence) Run(ctx context.Context) error {
	var digest store.Digest
	for {
		select {
		case <-d.wake:
		case <-d.recheck():
		case <-ctx.Done():
			return nil
		}
		for ctx.Err() == nil {
			c, ok := d.next()
			if !ok {
				break
			}
			if d.members().size() < 2 {
				continue
			}
			var err error
			if digest, err = digest.Next(c.state); err != nil {
				return err
			}
			hash := d.tag.encode(digest)
			d.announce(c.index, hash)
			d.mu.Lock()
			d.record(d.self(), c.index, hash)
			d.mu.Unlock()
		}
		if err := d.check(); err != nil {
			return err
		}
	}
}

// recheck returns the timer for verdicts that depend on time or on the leader, or nil if there is
// nothing to compare.
func (d *divergence) recheck() <-chan time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.comparisons) == 0 {
		return nil
	}
	return time.After(tieBreakTimeout / 2)
}

func (d *divergence) next() (c checkpoint, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.pending) == 0 {
		return c, false
	}
	c = d.pending[0]
	d.pending = d.pending[1:]
	return c, true
}

// check returns an error if this manager has diverged at any index.
func (d *divergence) check() error {
	self := d.self()
	members := d.members()
	d.mu.Lock()
	defer d.mu.Unlock()
	for index, o := range d.comparisons {
		own, ok := o.digests[self]
		if !ok {
			continue
		}
		v := compareDigests(members.voters, members.leader, self, o.digests)
		switch {
		case !v.differ:
		case v.reason == "" && !v.settled && o.since.IsZero():
			o.since = time.Now()
		case v.reason == "" && v.settled && !o.logged:
			o.logged = true
			log := d.log.With("raft.index", index, "raft.ids", fmt.Sprintf("%x", v.others))
			if v.majority {
				log.Error("other managers have diverged from the majority and will exit: remove them from the swarm and join them again")
			} else {
				log.Error("manager states have diverged and there is no majority: managers that differ from the leader will exit; keep their state directories for a bug report, remove them from the swarm and join them again", "raft.leader", fmt.Sprintf("%x", members.leader))
			}
		case v.reason != "" && (v.settled || time.Since(o.since) >= tieBreakTimeout && !o.since.IsZero()):
			return fmt.Errorf("this manager has diverged: its state after entry %d of the raft log is %x, but %s; keep its state directory for a bug report, remove it from the swarm and join it again", index, own, v.reason)
		case o.since.IsZero():
			o.since = time.Now()
		}
	}
	return nil
}

// verdict is the outcome of a comparison for one manager.
type verdict struct {
	differ   bool
	others   []uint64 // voters whose digest differs from this manager's
	reason   string   // evidence that this manager has diverged, if any
	majority bool     // a majority of voters agrees with this manager
	settled  bool     // outstanding digests cannot change the outcome
}

// compareDigests evaluates the voters' digests for one index from self's point of view.
func compareDigests(members []uint64, leader, self uint64, digests map[uint64][]byte) (v verdict) {
	own := digests[self]
	agree, reported := 0, 0
	count := map[string]int{}
	for _, id := range members {
		hash, ok := digests[id]
		if !ok {
			continue
		}
		reported++
		if count[string(hash)]++; bytes.Equal(hash, own) {
			agree++
		} else {
			v.others = append(v.others, id)
		}
	}
	v.differ = len(v.others) > 0
	if !v.differ {
		return v
	}
	if agree*2 > len(members) {
		v.majority, v.settled = true, true
		return v
	}
	for hash, n := range count {
		if n*2 > len(members) && hash != string(own) {
			v.reason, v.settled = fmt.Sprintf("%d of %d managers agree that it is %x", n, len(members), hash), true
			return v
		}
	}
	// There is no majority, so the leader breaks the tie.
	v.settled = reported == len(members)
	if lead, ok := digests[leader]; ok && leader != self && !bytes.Equal(lead, own) {
		v.reason = fmt.Sprintf("the leader's is %x, and no majority agrees on another", lead)
	}
	return v
}
