package raft

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// event is an input to the loop from another goroutine.
type event struct {
	msg     *raftpb.Message
	change  *raftpb.ConfChange
	index   uint64 // log index of change
	changed chan<- error
	offer   *offer
	read    *read
	// do runs on the loop. It is used for infrequent events.
	do func(*loop) error
}

// loop owns the RawNode. It blocks only on events and on StateMachine.Gather.
type loop struct {
	*Node
	raw *etcdraft.RawNode

	state  etcdraft.StateType
	lead   uint64
	term   uint64
	vote   uint64
	commit uint64
	last   uint64
	// termStart is the index of the first entry of this leader's term.
	termStart uint64
	// uncommitted is the size in bytes of proposals not yet committed.
	uncommitted int
	// unsynced counts batches that the appender has not yet synced.
	unsynced int
	reads    reads
	proposals

	changes       changeQueue
	clock         clock
	ticks         int
	leaderContact int                 // tick of the last message from the leader
	progress      map[uint64]progress // by follower; leader only
	promoting     map[uint64]bool
	transfers     transfers
	failover      failover
	// offered is the snapshot being stepped. restored is the index of the last accepted
	// one.
	offered  *offer
	restored uint64
	fence    fence
}

func (n *Node) runLoop(ctx context.Context) error {
	status := n.raw.BasicStatus()
	l := &loop{
		Node: n, raw: n.raw,
		term: status.GetTerm(), vote: status.GetVote(), commit: status.GetCommit(),
	}
	l.last, _ = n.mem.LastIndex()
	var err error
	if l.fence, err = l.newFence(); err != nil {
		return err
	}
	if _, err := rand.Read(l.reads.epoch[:]); err != nil {
		return fmt.Errorf("generate read epoch: %w", err)
	}
	n.cfg.Transport.SetMembers(n.members.Load().members)
	ticker := newTicker(n.cfg.Tick)
	defer ticker.pause()
	defer l.stop()
	for {
		if err := l.checkFence(); err != nil {
			return err
		}
		l.campaign()
		l.propose()
		l.startReads()
		l.changeMembership()
		l.advanceTransfers()
		for l.raw.HasReady() {
			l.handleReady(l.raw.Ready())
			l.startReads()
		}
		select {
		case <-n.events.ready:
			ticker.resume()
			for _, e := range n.events.take() {
				if err := l.step(e); err != nil {
					return err
				}
			}
		case <-l.wakeups():
			ticker.resume()
			l.Wake() // put the signal back for gather
		case <-ticker.C:
			if l.fence.open || l.isLeader() {
				l.tickRaft()
			}
			l.tickReads()
			l.tickGroup()
			if l.idleAlone() {
				ticker.pause()
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// stop rejects queued proposals and disables local reads.
func (l *loop) stop() {
	l.localReadIndex.Store(0)
	l.refuse()
	l.followers.Store(nil)
	l.changed.notify()
}

func (l *loop) isLeader() bool { return l.state == etcdraft.StateLeader }

// campaign elects a sole voter without waiting for the election timeout.
func (l *loop) campaign() {
	if l.state == etcdraft.StateFollower && l.lead == etcdraft.None && l.members.Load().onlyVoter(l.id) {
		// This fails while a membership change is unapplied. The next iteration retries.
		_ = l.raw.Campaign()
	}
}

func (l *loop) step(e event) error {
	switch {
	case e.change != nil:
		e.changed <- l.applyConfChange(e.change, e.index)
	case e.offer != nil:
		return l.offerSnapshot(e.offer)
	case e.read != nil:
		l.reads.waiting = append(l.reads.waiting, *e.read)
	case e.do != nil:
		return e.do(l)
	default:
		return l.stepMessage(e.msg)
	}
	return nil
}

func (l *loop) stepMessage(m *raftpb.Message) error {
	if err := l.checkRollback(m); err != nil {
		return err
	}
	if l.deferElectionMessage(m) || l.failover.fromFailedLeader(m) {
		return nil
	}
	l.recordVote(m)
	if m.GetFrom() == l.lead {
		l.leaderContact = l.ticks
	}
	if m.GetType() == raftpb.MsgStorageAppendResp {
		l.unsynced--
	}
	// Messages from unknown peers and dropped proposals are harmless.
	if err := l.raw.Step(m); err != nil && !errors.Is(err, etcdraft.ErrStepPeerNotFound) && !errors.Is(err, etcdraft.ErrProposalDropped) {
		return err
	}
	if n := len(m.GetEntries()); n > 0 && m.GetType() == raftpb.MsgStorageApplyResp {
		l.mem.setApplied(m.GetEntries()[n-1].GetIndex())
	}
	return nil
}

// applyConfChange applies a committed membership change.
func (l *loop) applyConfChange(cc *raftpb.ConfChange, index uint64) error {
	before := l.members.Load()
	if index <= l.restored || before.rejects(cc) {
		return nil // already in the accepted snapshot, or invalid
	}
	if before.find(cc.GetNodeId()) == nil && cc.GetNodeId() != l.id {
		l.mem.memberAdded(index)
		if l.isLeader() && l.mem.needsSnapshot() {
			l.requestSnapshot()
		}
	}
	members, err := before.apply(cc, l.raw.ApplyConfChange(cc))
	if err != nil {
		return err
	}
	l.setMembers(&members)
	l.publish()
	member := cmp.Or(members.find(cc.GetNodeId()), before.find(cc.GetNodeId()))
	l.cfg.Log.Info("raft membership changed", "change", cc.GetType().String(), "node.id", member.GetNodeId(), "addr", member.GetAddr(),
		"voters", len(members.conf.GetVoters()), "learners", len(members.conf.GetLearners()))
	if cc.GetType() == raftpb.ConfChangeRemoveNode && cc.GetNodeId() == l.id {
		return ErrRemoved
	}
	return nil
}

func (l *loop) handleReady(rd etcdraft.Ready) {
	if hs := rd.HardState; !etcdraft.IsEmptyHardState(hs) {
		if hs.GetTerm() != l.term {
			l.retryReads() // even a re-elected leader drops pending reads
		}
		l.term, l.commit = hs.GetTerm(), hs.GetCommit()
	}
	if n := len(rd.Entries); n > 0 {
		l.last = rd.Entries[n-1].GetIndex()
		if l.changes.proposed {
			l.changes.proposed, l.changes.index = false, l.last
		}
	}
	if s := rd.Snapshot; !etcdraft.IsEmptySnap(s) {
		l.last = s.GetMetadata().GetIndex()
		if n := len(rd.Entries); n > 0 {
			l.last = rd.Entries[n-1].GetIndex()
		}
		l.acceptSnapshot(s)
	}
	if rd.SoftState != nil {
		l.updateRole(rd)
		defer l.changed.notify() // after publish
	}
	for _, e := range rd.CommittedEntries {
		if l.isLeader() && e.GetTerm() == l.term && e.GetType() == raftpb.EntryNormal {
			l.uncommitted -= len(e.GetData())
		}
	}
	// Publish first: once a client can see a commit, reads must include it.
	l.publish()
	l.finishReads(rd.ReadStates)
	var others []*raftpb.Message
	for _, m := range rd.Messages {
		switch {
		case l.sendLocal(m):
		case m.GetFrom() != l.id:
			// Drop messages that raft forwards to the leader. The transport accepts only a member's
			// own messages, and the sender retries when it learns the new leader.
		default:
			l.trimProbe(m)
			others = append(others, m)
		}
	}
	if len(others) > 0 {
		l.cfg.Transport.Send(others)
	}
}

// updateRole handles a change of leader or of this member's role.
func (l *loop) updateRole(rd etcdraft.Ready) {
	led, leader := l.isLeader(), l.lead
	l.state, l.lead = rd.RaftState, rd.Lead
	l.leaderContact = l.ticks
	if l.lead != leader {
		l.retryReads()
		if l.lead == etcdraft.None {
			l.cfg.Log.Info("raft has no leader", "raft.term", l.term)
		} else {
			l.cfg.Log.Info("raft leader changed", "node.id", l.nodeID(l.lead), "raft.term", l.term)
		}
	}
	if l.state == etcdraft.StateCandidate && !l.members.Load().onlyVoter(l.id) {
		l.cfg.Log.Info("raft election started", "raft.term", l.term, "timeout", l.ElectionTime())
	}
	if led == l.isLeader() {
		return
	}
	l.uncommitted = 0
	l.changes.proposed, l.changes.index = false, 0
	l.progress, l.promoting = nil, nil
	l.followers.Store(nil)
	if led {
		l.termStart = 0
		l.metrics.deposed()
		l.refuse()
		l.applies.put(applyRequest{deposed: true})
		return
	}
	l.fence.recheck = true
	l.termStart = l.last // the empty entry that starts the term
	select {
	case <-l.wakeup: // stale signal from an earlier term
	default:
	}
	l.metrics.elections.Inc()
	l.applies.put(applyRequest{elected: l.term})
	l.updateProgress()
}

// publish makes the loop's state visible to other goroutines.
func (l *loop) publish() {
	l.published.Store(&loopState{lead: l.lead, term: l.term, commit: l.commit, last: l.last})
	readable := uint64(0)
	if l.isLeader() && l.commit >= l.termStart && l.members.Load().onlyVoter(l.id) {
		readable = l.commit
	}
	l.localReadIndex.Store(readable)
}

// sendLocal routes m to the appender or applier. It returns false if m is for a peer.
func (l *loop) sendLocal(m *raftpb.Message) bool {
	switch m.GetTo() {
	case etcdraft.LocalAppendThread:
		l.fence.recordOwn(m.GetResponses())
		if len(m.GetResponses()) > 0 || len(m.GetEntries()) > 0 {
			for _, r := range m.GetResponses() {
				if r.GetType() == raftpb.MsgStorageAppendResp {
					l.unsynced++
				}
			}
			l.appends.put(m)
		} else {
			l.appends.add(m) // only a commit index; write it with the next batch
		}
	case etcdraft.LocalApplyThread:
		l.applies.put(applyRequest{apply: m})
	default:
		return false
	}
	return true
}

// setMembers installs a new membership.
func (l *loop) setMembers(m *membership) {
	l.members.Store(m)
	l.connectivity.prune(m)
	l.watermarks.forget(m.removed)
	l.fence.recheck = true
	l.cfg.Transport.SetMembers(m.members)
	if l.isLeader() {
		l.updateProgress()
	}
	l.changed.notify()
}

// tickGroup does the periodic work that involves other members.
func (l *loop) tickGroup() {
	l.ticks++
	if l.lead != etcdraft.None && !l.isLeader() && l.ticks-l.leaderContact > 2*l.electionTicks() && !l.members.Load().isVoter(l.id) {
		_ = l.raw.ForgetLeader() // a learner never campaigns, so it would keep a dead leader forever
	}
	leads := l.isLeader() && len(l.members.Load().members) > 1
	if leads {
		l.updateProgress()
	}
	l.broadcastWatermarks()
	l.tickFailover()
	if !leads {
		return
	}
	l.promote()
	if l.ticks%l.cfg.ElectionTicks == 0 && l.mem.needsSnapshot() {
		l.requestSnapshot() // an earlier request was skipped or failed
	}
	if reason := l.stepDownReason(); reason != "" && l.transfers.lastStepDown+l.electionTicks() <= l.ticks {
		l.transfers.lastStepDown = l.ticks
		if to := l.transferTarget(); to != 0 {
			l.cfg.Log.Warn("raft leader is unhealthy; transferring leadership to another manager", "node.id", l.nodeID(to), "why", reason)
			l.raw.TransferLeader(to)
		}
	}
}
