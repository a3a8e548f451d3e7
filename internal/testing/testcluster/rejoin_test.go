package testcluster_test

import (
	"testing"
	"time"

	"skep/api"
	"skep/internal/testing/testcluster"
)

// A manager that was away knows a node that was demoted and promoted meanwhile as another member,
// at first. If that one leads, it is also the only one who can tell.
func TestALeaderThatBecameAnotherMemberIsHeardByWhoWasAway(t *testing.T) {
	t.Parallel()
	testcluster.Seeds(t, 1, func(c *testcluster.Cluster) {
		c.Managers(5)
		c.Wait(time.Second)
		away, again := "m5", "m2"
		if c.AwaitLeader() == away {
			away, again = "m1", "m2"
		}
		c.Kill(away)
		if err := c.SetRole(again, api.NodeRole_WORKER); err != nil {
			c.T().Fatalf("demote %s: %v", again, err)
		}
		c.Await(again+" is no manager", time.Minute, func() error { return gone(c, again) })
		c.Wait(10 * time.Second) // it has become a worker
		if err := c.SetRole(again, api.NodeRole_MANAGER); err != nil {
			c.T().Fatalf("promote %s: %v", again, err)
		}
		c.AwaitManager(again)
		c.Wait(5 * time.Second) // it votes
		hearsOnceBack(c, away, again)
	})
}

// A manager that was away knows one that was promoted meanwhile as a worker. If that one leads, only it can tell
// that it may.
func TestALeaderThatWasAWorkerIsHeardByWhoWasAway(t *testing.T) {
	t.Parallel()
	testcluster.Seeds(t, 1, func(c *testcluster.Cluster) {
		c.Managers(4)
		c.Workers(1)
		c.Wait(time.Second)
		away, promoted := "m4", "w1"
		if c.AwaitLeader() == away {
			away = "m3"
		}
		c.Kill(away)
		if err := c.SetRole(promoted, api.NodeRole_MANAGER); err != nil {
			c.T().Fatalf("promote %s: %v", promoted, err)
		}
		c.AwaitManager(promoted)
		c.Wait(5 * time.Second) // it votes
		hearsOnceBack(c, away, promoted)
	})
}

// hearsOnceBack has a manager lead, starts one that was away, and expects that it follows and that nobody else has
// to lead for that.
func hearsOnceBack(c *testcluster.Cluster, away, leader string) {
	c.T().Helper()
	for other := c.AwaitLeader(); other != leader; other = c.AwaitLeader() {
		c.Isolate(other)
		c.AwaitAnotherLeader(other, time.Minute)
		c.Heal()
	}
	w := c.Writers(4, leader)
	w.Next(testcluster.WriteGap)
	c.Restart(away)
	c.Await(away+" has what was written while it was away", 20*time.Second, func() error { return read(c, away) })
	if now := c.AwaitLeader(); now != leader {
		c.T().Errorf("%s leads, want %s: nobody who leads was to be troubled", now, leader)
	}
	w.Next(testcluster.WriteGap)
}
