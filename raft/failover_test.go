package raft_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"skep/internal/sys/vfs"
	"skep/internal/testing/election"
	"skep/raft"
)

// productionTiming uses the managers' default timing, with an 800 ms minimum election timeout.
func productionTiming(c *raft.Config) {
	c.Tick, c.ElectionTicks, c.HeartbeatTicks = 80*time.Millisecond, 10, 1
}

// gone reports to the given members, a few milliseconds apart, that member id has exited.
func (g *group) gone(id uint64, recipients ...uint64) {
	for _, other := range recipients {
		g.running[other].node.ReportGone(id)
		<-time.After(3 * time.Millisecond) // fake time
	}
}

func TestFastFailoverOnLeaderExit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		members int
		disk    time.Duration // sync latency
		within  time.Duration
	}{
		{3, 0, 500 * time.Millisecond},
		{3, 40 * time.Millisecond, 500 * time.Millisecond},
		// When a quorum needs every survivor, failover may fall back to a regular election.
		{5, 0, 3 * time.Second},
		{5, 40 * time.Millisecond, 3 * time.Second},
		{7, 0, 3 * time.Second},
	} {
		t.Run(fmt.Sprintf("%d members, a sync takes %s", c.members, c.disk), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				g := newGroup(t, 1, c.members, productionTiming)
				if c.disk > 0 {
					for _, disk := range g.disks {
						disk.Inject(vfs.Rule{Op: vfs.OpSync, Delay: c.disk})
					}
				}
				for range c.members / 2 {
					old := g.leader().node.ID()
					g.halt(old)
					began := time.Now()
					g.gone(old, g.others(old)...)
					next := g.leader()
					took := time.Since(began)
					if c.within > election.Timeout { // only a regular election may split the vote
						took = g.net.clock.Since(began)
					}
					if took > c.within {
						t.Errorf("failover took %s, want at most %s", took, c.within)
					}
					next.apply(t, fmt.Sprint("after ", old))
				}
			})
		})
	}
}

// kill cuts the leader off without a transfer, reports its exit, and returns its status and the survivors.
func (g *group) kill() (was raft.Status, survivors []uint64) {
	was = g.leader().node.Status()
	survivors = g.others(was.ID)
	g.net.partition([]uint64{was.ID}, survivors)
	g.gone(was.ID, survivors...)
	return was, survivors
}

// wantElectedAfter checks that the survivors follow a leader of the very next term.
func (g *group) wantElectedAfter(was raft.Status, survivors []uint64) {
	g.t.Helper()
	for _, id := range survivors {
		if is := g.running[id].node.Status(); is.Leader == 0 || is.Leader == was.ID || is.Term != was.Term+1 {
			g.t.Errorf("member %d follows %d in term %d, want a successor of %d in term %d", id, is.Leader, is.Term, was.ID, was.Term+1)
		}
	}
}

func TestLateMessageOfExitedLeaderDoesNotDelayFailover(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, productionTiming)
		g.settle("the group is idle", nil)
		was, survivors := g.kill()
		late := &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: &was.ID, To: &survivors[1], Term: &was.Term}
		if err := g.running[survivors[1]].node.Step(t.Context(), late); err != nil {
			t.Fatal(err)
		}
		time.Sleep(400 * time.Millisecond)
		g.wantElectedAfter(was, survivors)
	})
}

func TestSlowSyncDoesNotSplitTheVote(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 3, productionTiming)
		g.settle("the group is idle", nil)
		for _, id := range g.others(g.leader().node.ID()) {
			g.disks[id].Inject(vfs.Rule{Op: vfs.OpSync, Delay: 500 * time.Millisecond, Count: 1})
		}
		was, survivors := g.kill()
		time.Sleep(700 * time.Millisecond)
		g.wantElectedAfter(was, survivors)
	})
}

func TestFalseReportGoneIsHarmless(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, 5, productionTiming)
		leader := g.leader()
		was := leader.node.Status()
		for _, id := range g.others(was.ID) {
			g.gone(was.ID, id)
			time.Sleep(2 * time.Second)
		}
		leader.apply(t, "as before")
		if is := leader.node.Status(); is.Leader != was.ID || is.Term != was.Term {
			t.Errorf("%d leads in term %d, want %d in %d", is.Leader, is.Term, was.ID, was.Term)
		}
	})
}
