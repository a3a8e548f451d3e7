package raft

import (
	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// progress is the leader's view of another member.
type progress struct {
	match   uint64
	learner bool
	// known is set once the member has responded or timed out in this term. active is set
	// if it responded within the election timeout.
	known, active bool
	lastContact   int // tick of the last response, or of the first observation
	// A learner catches up in rounds. A round starts at tick roundStart and ends when match
	// reaches goal. caughtUp is set if the last round took at most one election timeout.
	goal       uint64
	roundStart int
	caughtUp   bool
}

// trackCatchUp measures a learner as in section 4.2.1 of Ongaro's dissertation.
// Counting missing entries is not enough, because entries can be large and links slow.
func (p *progress) trackCatchUp(prev progress, commit uint64, tick, limit int) {
	p.goal, p.roundStart, p.caughtUp = prev.goal, prev.roundStart, prev.caughtUp
	if p.goal != 0 && p.match < p.goal {
		return
	}
	p.caughtUp = p.goal != 0 && tick-p.roundStart <= limit
	p.goal, p.roundStart = commit, tick
}

// active reports whether a member responded within about one election timeout.
func (l *loop) active(id uint64) bool { return l.progress[id].active }

// updateProgress refreshes l.progress from the RawNode.
func (l *loop) updateProgress() {
	next := make(map[uint64]progress)
	changed, leads := false, l.stillLeader()
	l.raw.WithProgress(func(id uint64, typ etcdraft.ProgressType, pr tracker.Progress) {
		if leads {
			l.recordMatch(id, pr.Match)
		}
		if id == l.id {
			return
		}
		prev, known := l.progress[id]
		p := progress{match: pr.Match, learner: typ == etcdraft.ProgressTypeLearner, known: prev.known, lastContact: prev.lastContact}
		if !known || pr.RecentActive {
			p.lastContact = l.ticks
		}
		silent := l.ticks-p.lastContact > l.electionTicks()
		p.known = p.known || pr.RecentActive || silent
		p.active = p.known && !silent
		if p.learner {
			p.trackCatchUp(prev, l.commit, l.ticks, l.electionTicks())
		}
		changed = changed || p.active != prev.active || p.known != prev.known
		next[id] = p
	})
	l.progress = next
	l.followers.Store(&next)
	if changed {
		l.changed.notify()
	}
}
