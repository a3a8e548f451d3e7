package raft_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"skep/raft"
	"skep/vfs"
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
					if took := time.Since(began); took > c.within {
						t.Errorf("failover took %s, want at most %s", took, c.within)
					}
					next.apply(t, fmt.Sprint("after ", old))
				}
			})
		})
	}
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
