package raft_test

import (
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"skep/raft"
)

func TestTunedHeartbeatInterval(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 2, productionTiming)
		for _, c := range []struct{ heartbeat, election, in100Ticks int }{
			{0, 0, 100}, {1, 50, 100}, {2, 40, 50}, {5, 50, 20}, {20, 50, 20}, {1, 3, 100},
		} {
			for _, r := range g.running {
				r.node.Tune(raft.Tuning{HeartbeatTicks: c.heartbeat, ElectionTicks: c.election})
			}
			before := g.net.sent(raftpb.MsgHeartbeat)
			<-time.After(8 * time.Second) // fake time
			if got := g.net.sent(raftpb.MsgHeartbeat) - before; got < c.in100Ticks-2 || got > c.in100Ticks+2 {
				t.Errorf("%+v: %d heartbeats", c, got)
			}
		}
	})
}

func TestShorterElectionTimeoutDoesNotDisruptGroup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, productionTiming)
		was := g.leader().node.Status()
		for _, id := range g.others(g.follower()) {
			g.running[id].node.Tune(raft.Tuning{HeartbeatTicks: 25, ElectionTicks: 250})
		}
		asked := g.net.sent(raftpb.MsgPreVote)
		<-time.After(time.Minute) // fake time
		if g.net.sent(raftpb.MsgPreVote) == asked {
			t.Error("no election timer fired")
		}
		if is := g.leader().node.Status(); is.ID != was.ID || is.Term != was.Term {
			t.Errorf("%x leads in term %d, want %x in term %d", is.ID, is.Term, was.ID, was.Term)
		}
	})
}

func TestFailoverScalesWithElectionTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, productionTiming)
		for _, r := range g.running {
			r.node.Tune(raft.Tuning{ElectionTicks: 100})
		}
		g.net.set(func() { g.net.delay = 200 * time.Millisecond })
		old := g.leader().node.ID()
		g.halt(old)
		<-time.After(time.Second) // let the last heartbeats arrive
		began := time.Now()
		g.gone(old, g.others(old)...)
		g.leader()
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("failover took %s, want one round of votes", took)
		}
	})
}

// The leader's clock stops while it is alone, both before the group grows and after it has shrunk.
func TestGroupGrowsFromIdleSoleMember(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 1, productionTiming)
		was := g.leader().node.Status()
		allVote := func(s raft.Status) bool { return len(s.Members) == len(g.running) && len(s.Learners) == 0 }
		<-time.After(time.Hour) // fake time
		g.join(2)
		g.settle("the second member votes", allVote)
		if err := g.leader().node.RemoveMember(t.Context(), 2); err != nil {
			t.Fatal(err)
		}
		_ = g.running[2].stop() // it may have seen its removal
		delete(g.running, 2)
		<-time.After(time.Hour)
		g.join(3)
		g.join(4)
		g.settle("three members vote", allVote)

		before := g.net.sent(raftpb.MsgHeartbeat)
		<-time.After(8 * time.Second)
		if got := g.net.sent(raftpb.MsgHeartbeat) - before; got < 198 {
			t.Errorf("%d heartbeats to two followers in 100 ticks", got)
		}
		if is := g.leader().node.Status(); is.ID != was.ID || is.Term != was.Term {
			t.Errorf("%x leads in term %d, want %x in term %d", is.ID, is.Term, was.ID, was.Term)
		}

		g.net.partition([]uint64{was.ID}, []uint64{3, 4})
		began := time.Now()
		<-time.After(2 * time.Second)
		if leader := g.running[was.ID].node.Status().Leader; leader != 0 {
			t.Errorf("the isolated member still takes %x for the leader", leader)
		}
		for g.net.clock.Since(began) < 2*time.Second {
			<-time.After(10 * time.Millisecond)
		}
		if leader := g.running[3].node.Status().Leader; leader != 3 && leader != 4 {
			t.Errorf("the majority follows %x", leader)
		}
	})
}
