package raft

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"skep/api/skep"
	"skep/model"
)

// The fence stops a member whose disk is older than what it has acknowledged, for
// example after a restore from backup, a VM rollback or a lost sync. Such a member
// could vote twice in a term, or help elect a leader that lacks committed entries.
//
// Each member keeps in memory a watermark for every member: the highest term and index
// that member has acknowledged or voted in. The leader broadcasts new watermarks, and
// peers exchange them before any other message on a connection. A member that finds
// itself behind its own watermark exits.
//
// Watermarks compare by term, then index. A follower can lose acknowledged entries only
// to a leader of a later term, and it persists that term before responding. So a member
// is behind its watermark only if it has lost data. The comparison uses the disk state
// at startup and the acknowledgements since then. It cannot use the current term, which
// any heartbeat raises while the entries are still missing.
//
// In a native group, a member neither votes nor campaigns until it has watermarks from
// enough peers to form a quorum with itself. This never delays an election, which needs
// the same peers, and a candidate sends watermarks before its vote request.
//
// A rollback goes undetected if all members that held the watermark are down or have
// restarted, or if the leader failed within a tick of the acknowledgement.

// watermark is a log position that a member is known to have persisted.
type watermark struct{ term, index uint64 }

func (w watermark) less(o watermark) bool {
	return w.term < o.term || w.term == o.term && w.index < o.index
}

// maxWatermarks bounds the number of members tracked.
const maxWatermarks = 1024

// watermarks holds the highest known watermark of each member, including this one.
type watermarks struct {
	mu   sync.Mutex
	byID map[uint64]watermark
}

// raise raises a member's watermark and reports whether it changed.
func (w *watermarks) raise(id uint64, cur watermark) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	prev, known := w.byID[id]
	if !prev.less(cur) || !known && len(w.byID) >= maxWatermarks {
		return false
	}
	if w.byID == nil {
		w.byID = map[uint64]watermark{}
	}
	w.byID[id] = cur
	return true
}

func (w *watermarks) forget(removed []uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range removed {
		delete(w.byID, id)
	}
}

// Had returns the highest term and index that each member, including this one, is known
// to have persisted.
func (n *Node) Had() []*skep.Had {
	n.watermarks.mu.Lock()
	defer n.watermarks.mu.Unlock()
	all := make([]*skep.Had, 0, len(n.watermarks.byID))
	for _, id := range slices.Sorted(maps.Keys(n.watermarks.byID)) {
		all = append(all, &skep.Had{Member: id, Term: n.watermarks.byID[id].term, Index: n.watermarks.byID[id].index})
	}
	return all
}

// Told delivers the result of a peer's [Node.Had]. It does not block. The transport
// must call it before the first message on every connection, in either direction and
// even if had is empty, and again on each update. If had shows that this member has
// lost data, Run returns an error.
func (n *Node) Told(from uint64, had []*skep.Had) {
	n.events.put(event{do: func(l *loop) error { return l.receiveWatermarks(from, had) }})
}

// fence is the loop's state for rollback detection.
type fence struct {
	open bool // this member may vote and campaign
	// own is the maximum of the disk state at startup and all acknowledgements since.
	own watermark
	// start is the membership at startIndex, the commit index found on disk. Node.members
	// is stale until that index is applied.
	start      *membership
	startIndex uint64
	// recheck is set when checkFence has new input.
	recheck bool
	// reported is the set of peers that sent watermarks while the fence was closed.
	// conflicts holds, by peer, watermarks for this member that are ahead of own.
	reported  map[uint64]bool
	conflicts map[uint64]watermark
	deferred  []deferredMessage
	unsent    bool // there are new watermarks to broadcast
}

// deferredMessage is a message deferred until the fence opens.
type deferredMessage struct {
	*raftpb.Message
	at int // arrival tick
}

// newFence returns the initial fence. In a mixed group it starts open, because stock
// managers send no watermarks.
func (l *loop) newFence() (fence, error) {
	g := fence{
		open: l.cfg.Group == Mixed, own: watermark{l.term, l.last}, start: l.members.Load(), startIndex: l.commit, recheck: true,
		reported: map[uint64]bool{}, conflicts: map[uint64]watermark{},
	}
	if applied := l.applied.Load(); applied < g.startIndex {
		entries, err := l.mem.Entries(applied+1, g.startIndex+1, math.MaxUint64)
		if err != nil {
			return g, fmt.Errorf("read the raft log from entry %d on: %w", applied+1, err)
		}
		if g.start, err = replay(g.start, entries); err != nil {
			return g, err
		}
	}
	return g, nil
}

// membership returns the latest membership known to be committed.
func (l *loop) membership() *membership {
	if l.applied.Load() < l.fence.startIndex {
		return l.fence.start
	}
	return l.members.Load()
}

// recordOwn advances own past responses that will be sent after the next sync.
func (f *fence) recordOwn(responses []*raftpb.Message) {
	for _, r := range responses {
		if cur := watermarkOf(r); f.own.less(cur) {
			f.own = cur
		}
	}
}

// watermarkOf returns the position that m proves its sender has persisted. A vote
// proves only the term.
func watermarkOf(m *raftpb.Message) watermark {
	switch {
	case m.GetReject():
		return watermark{}
	case m.GetType() == raftpb.MsgAppResp:
		return watermark{m.GetTerm(), m.GetIndex()}
	case m.GetType() == raftpb.MsgVoteResp:
		return watermark{term: m.GetTerm()}
	default:
		return watermark{}
	}
}

// recordWatermark records a watermark that this member observed directly.
func (l *loop) recordWatermark(id uint64, cur watermark) {
	if l.watermarks.raise(id, cur) {
		l.fence.unsent = true
	}
}

// recordVote records the watermark implied by a vote for this member.
func (l *loop) recordVote(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgVoteResp && l.membership().find(m.GetFrom()) != nil {
		l.recordWatermark(m.GetFrom(), watermarkOf(m))
	}
}

// stillLeader reports whether this member is still leader in the term of the last
// Ready. If not, the RawNode's Progress belongs to another term.
func (l *loop) stillLeader() bool {
	now := l.raw.BasicStatus()
	return l.isLeader() && now.RaftState == etcdraft.StateLeader && now.GetTerm() == l.term
}

// recordMatch records a Progress.Match as a watermark. A new leader's own match and
// vote may not be on its disk yet, so they count only from the first entry of its term.
func (l *loop) recordMatch(id, match uint64) {
	if match > 0 && (id != l.id || match >= l.termStart) {
		l.recordWatermark(id, watermark{l.term, match})
	}
}

// broadcastWatermarks sends new watermarks to all peers. It runs once per tick.
func (l *loop) broadcastWatermarks() {
	if l.fence.unsent {
		l.fence.unsent = false
		l.cfg.Transport.Tell()
	}
}

// receiveWatermarks merges a peer's watermarks. From a non-member it keeps only the
// watermark for this member, because the sender may belong to a group that diverged
// from this one.
func (l *loop) receiveWatermarks(from uint64, had []*skep.Had) error {
	members := l.membership()
	if from == l.id || slices.Contains(members.removed, from) {
		return nil
	}
	known := members.find(from) != nil
	for _, h := range had {
		cur := watermark{h.GetTerm(), h.GetIndex()}
		switch {
		case h.GetMember() == l.id:
			if l.fence.own.less(cur) && len(l.fence.conflicts) < maxWatermarks {
				l.fence.conflicts[from] = cur
			}
		case known && !slices.Contains(members.removed, h.GetMember()):
			l.watermarks.raise(h.GetMember(), cur)
		}
	}
	if !l.fence.open && len(l.fence.reported) < maxWatermarks {
		l.fence.reported[from] = true
	}
	l.fence.recheck = true
	return l.checkFence()
}

// checkFence returns an error if a member reported that this one has lost data.
// Otherwise it opens the fence once enough peers have reported.
func (l *loop) checkFence() error {
	if !l.fence.recheck {
		return nil
	}
	l.fence.recheck = false
	members := l.membership()
	for from, had := range l.fence.conflicts {
		if members.find(from) != nil {
			return l.rollbackError(from, had)
		}
	}
	if l.fence.open || !l.isLeader() && !l.fence.hasQuorum(members, l.id) {
		return nil
	}
	waiting := l.fence.deferred
	l.fence.open, l.fence.deferred, l.fence.reported = true, nil, nil
	for _, m := range waiting {
		if l.ticks-m.at > l.electionTicks() {
			continue // the request has timed out
		}
		if err := l.stepMessage(m.Message); err != nil {
			return err
		}
	}
	return nil
}

// hasQuorum reports whether the peers that reported form a quorum with this member.
// Learners count: they receive the same watermarks and may have been promoted.
func (f *fence) hasQuorum(members *membership, id uint64) bool {
	voters := len(members.conf.GetVoters())
	switch {
	case voters == 0:
		voters = 2 // the membership is not in the log yet; assume one other voter
	case !members.isVoter(id):
		voters++ // this member may have been promoted without knowing it
	}
	reported := 0
	for _, m := range members.members {
		if m.GetRaftId() != id && f.reported[m.GetRaftId()] {
			reported++
		}
	}
	return reported >= voters/2
}

// deferElectionMessage defers election messages while the fence is closed, keeping the latest one from
// each sender. It reports whether m was deferred.
func (l *loop) deferElectionMessage(m *raftpb.Message) bool {
	if l.fence.open {
		return false
	}
	switch m.GetType() {
	case raftpb.MsgVote, raftpb.MsgPreVote, raftpb.MsgTimeoutNow:
	default:
		return false
	}
	l.fence.deferred = slices.DeleteFunc(l.fence.deferred, func(h deferredMessage) bool { return h.GetFrom() == m.GetFrom() })
	l.fence.deferred = append(l.fence.deferred, deferredMessage{m, l.ticks})
	return true
}

// checkRollback detects data loss from a leader's message. A heartbeat's commit index
// never exceeds what the follower has acknowledged. A leader's watermark is trusted
// even if the leader is not in the local membership.
func (l *loop) checkRollback(m *raftpb.Message) error {
	switch m.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
	default:
		return nil
	}
	if m.GetTerm() < l.term {
		return nil
	}
	if had, conflict := l.fence.conflicts[m.GetFrom()]; conflict {
		return l.rollbackError(m.GetFrom(), had)
	}
	if m.GetType() == raftpb.MsgHeartbeat && m.GetCommit() > l.last {
		return l.rollbackError(m.GetFrom(), watermark{m.GetTerm(), m.GetCommit()})
	}
	return nil
}

// rollbackError reports that a peer saw this member persist more than it now has.
func (l *loop) rollbackError(by uint64, had watermark) error {
	return model.Errorf(model.Precondition,
		"this manager's state is older than what it has acknowledged (its raft log ends at entry %d in term %d, but member %x saw it reach entry %d in term %d): the state was copied, was restored from a backup, or lost writes; if the original manager is running, remove this copy; otherwise demote and remove this node from another manager, and join again with an empty --state-dir",
		l.last, l.term, by, had.index, had.term)
}
