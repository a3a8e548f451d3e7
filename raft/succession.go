package raft

import (
	"slices"

	etcdraft "go.etcd.io/raft/v3"
)

// turnTicks is how long one heir is left alone before the next stands for election, where all have
// their turn before everybody's patience is over.
const turnTicks = 2

// succession is what follows when nothing runs any more where the leader was. To wait for the time
// after which a silent leader is missed would tell nothing new: the other voters stand for election
// at once, one after the other, so that no two share the votes. Who still hears the leader gives none
// (pre-vote): one of a few that are wrong disturbs nobody.
type succession struct {
	open   bool
	leader uint64 // who is gone
	since  int    // the tick at which the first turn begins
	ends   int    // the tick from which everybody's own patience decides
	term   uint64 // the highest one seen in it
}

// ReportGone tells that nothing runs any more where a member was: its machine answers, and takes no
// connection there.
func (n *Node) ReportGone(id uint64) {
	n.events.put(event{do: func(l *loop) error {
		if id == l.lead {
			l.succeed()
		}
		return nil
	}})
}

// succeed forgets the leader, and begins its succession.
func (l *loop) succeed() {
	if l.leads() || l.cfg.Group == Mixed || l.raw.ForgetLeader() != nil {
		return
	}
	// By the next tick the others have heard of it, too.
	l.succession = succession{open: true, leader: l.lead, since: l.ticks + 1, ends: l.ticks + l.electionTicks(), term: l.term}
}

// heirs returns how many voters are left but for who is gone or away, and which of them this member
// is, from 0, or -1.
func (l *loop) heirs() (turn, count int) {
	heirs := slices.DeleteFunc(slices.Sorted(slices.Values(l.members.Load().conf.GetVoters())), func(id uint64) bool {
		reachable, known := l.reach.get(id)
		return id == l.succession.leader || id != l.id && known && !reachable
	})
	return slices.Index(heirs, l.id), len(heirs)
}

// tickSuccession has this member stand for election when it is its turn.
func (l *loop) tickSuccession() {
	s := &l.succession
	if !s.open {
		return
	}
	turn, heirs := l.heirs()
	alone := turnTicks * l.electionTicks() / l.cfg.ElectionTicks // who is tuned to wait longer has slower votes
	switch {
	case l.lead != etcdraft.None, l.ticks >= s.ends, turn < 0:
		*s = succession{}
	case l.term > s.term: // somebody asks for votes, perhaps this one: nobody is to come between
		s.since, s.term = l.ticks+alone, l.term
	case l.gate.open && l.ticks >= s.since:
		each := max(1, min(alone, (l.electionTicks()-1)/heirs))
		if (l.ticks-s.since)%(each*heirs) == each*turn {
			_ = l.raw.Campaign() // it fails while a change of membership is not applied yet
		}
	}
}
