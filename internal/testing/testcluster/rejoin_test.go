package testcluster_test

import (
	"testing"
	"time"

	"skep/api"
	"skep/internal/testing/testcluster"
)

// A node is demoted and promoted while a manager is down, so it gets a new raft ID. If it becomes the
// leader, the returning manager can learn the new ID only from that node.
func TestReturningManagerAcceptsLeaderWithNewRaftID(t *testing.T) {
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
		c.Await(again+" is demoted", time.Minute, func() error { return checkDemoted(c, again) })
		c.Wait(10 * time.Second) // until it is a worker
		if err := c.SetRole(again, api.NodeRole_MANAGER); err != nil {
			c.T().Fatalf("promote %s: %v", again, err)
		}
		c.AwaitManager(again)
		c.Wait(5 * time.Second) // until it is a voter
		wantCatchUp(c, away, again)
	})
}

// A worker is promoted while a manager is down. If it becomes the leader, the returning manager can
// learn of the promotion only from that node.
func TestReturningManagerAcceptsPromotedLeader(t *testing.T) {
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
		c.Wait(5 * time.Second) // until it is a voter
		wantCatchUp(c, away, promoted)
	})
}

// wantCatchUp moves leadership to leader, restarts away and checks that it catches up without a leader
// change.
func wantCatchUp(c *testcluster.Cluster, away, leader string) {
	c.T().Helper()
	for other := c.AwaitLeader(); other != leader; other = c.AwaitLeader() {
		c.Isolate(other)
		c.AwaitAnotherLeader(other, time.Minute)
		c.Heal()
	}
	w := c.Writers(4, leader)
	w.Next(testcluster.WriteGap)
	c.Restart(away)
	c.Await(away+" catches up", 20*time.Second, func() error { return read(c, away) })
	if now := c.AwaitLeader(); now != leader {
		c.T().Errorf("leader is %s, want %s", now, leader)
	}
	w.Next(testcluster.WriteGap)
}
