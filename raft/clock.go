package raft

import (
	"time"

	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

func (n *Node) electionTicks() int { return max(n.cfg.ElectionTicks, n.tuning.Load().ElectionTicks) }

// ElectionTime returns the current minimum election timeout.
func (n *Node) ElectionTime() time.Duration { return time.Duration(n.electionTicks()) * n.cfg.Tick }

// clock slows down the RawNode, whose election timeout is fixed at creation. To
// lengthen the timeout, only a fraction of the ticks is passed on.
type clock struct {
	remainder int // fractional tick not yet passed on, in units of 1/electionTicks
	skipped   int // ticks since the last RawNode tick or heartbeat
}

// tickRaft passes a tick to the RawNode. On skipped ticks, a leader still sends
// heartbeats at the configured interval.
func (l *loop) tickRaft() {
	c, election := &l.clock, l.electionTicks()
	if c.remainder += l.cfg.ElectionTicks; c.remainder >= election {
		*c = clock{remainder: c.remainder % election}
		l.raw.Tick()
		return
	}
	if c.skipped++; c.skipped >= l.tuning.Load().HeartbeatTicks && l.isLeader() {
		c.skipped = 0
		// RawNode accepts MsgBeat only from a local thread, and then it cannot fail.
		_ = l.raw.Step(&raftpb.Message{Type: raftpb.MsgBeat.Enum(), From: new(etcdraft.LocalAppendThread)})
	}
}

// idleAlone reports whether ticks have no effect: the only member is the leader, and no
// request waits. Ticks measure the silence of other members, so they can stop until the
// next event. A membership change is such an event, and so a new member never meets a
// leader whose clock stands still.
func (l *loop) idleAlone() bool {
	waiting := len(l.queue) + len(l.changes.waiting) + len(l.transfers.waiting) +
		len(l.reads.waiting) + len(l.reads.inFlight)
	return l.isLeader() && len(l.members.Load().members) == 1 && waiting == 0
}

// ticker is a time.Ticker that can pause.
type ticker struct {
	*time.Ticker
	period time.Duration
	paused bool
}

func newTicker(period time.Duration) *ticker {
	return &ticker{Ticker: time.NewTicker(period), period: period}
}

func (t *ticker) pause() {
	t.paused = true
	t.Stop()
}

// resume leaves a running ticker alone, so that frequent events cannot delay its ticks.
func (t *ticker) resume() {
	if t.paused {
		t.paused = false
		t.Reset(t.period)
	}
}
