package raft

import (
	"time"

	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// electionTicks returns for how many ticks a silent leader is waited for at present, at least.
func (n *Node) electionTicks() int { return max(n.cfg.ElectionTicks, n.tuning.Load().ElectionTicks) }

// ElectionTime returns how long a silent leader is waited for at present, at least.
func (n *Node) ElectionTime() time.Duration { return time.Duration(n.electionTicks()) * n.cfg.Tick }

// clock paces the library. That counts to the Config.ElectionTicks it was made with, for good: to
// wait longer it is given only some of the ticks.
type clock struct {
	owed    int // the part of a tick that the library has not got, in 1/electionTicks
	skipped int // ticks since it got one, or was told to send a heartbeat
}

// tickRaft passes a tick on to the library, or has a leader show itself in spite of its slower clock.
func (l *loop) tickRaft() {
	c, election := &l.clock, l.electionTicks()
	if c.owed += l.cfg.ElectionTicks; c.owed >= election {
		*c = clock{owed: c.owed % election}
		l.raw.Tick()
		return
	}
	if c.skipped++; c.skipped >= l.tuning.Load().HeartbeatTicks && l.leads() {
		c.skipped = 0
		// The library takes this from its own member's threads only, and never refuses it then.
		_ = l.raw.Step(&raftpb.Message{Type: raftpb.MsgBeat.Enum(), From: new(etcdraft.LocalAppendThread)})
	}
}
