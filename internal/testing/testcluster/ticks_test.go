package testcluster_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/internal/testing/testcluster"
)

func TestElectionTickFollowsClusterSpec(t *testing.T) {
	t.Parallel()
	testcluster.Seeds(t, 2, func(c *testcluster.Cluster) {
		c.Managers(3)
		for _, ticks := range []uint32{100, 10} {
			spec := proto.CloneOf(c.Swarm().GetSpec())
			spec.Raft.ElectionTick = ticks
			update(c, spec, nil)
			c.Wait(time.Second)
			old, election := c.AwaitLeader(), time.Duration(ticks)*80*time.Millisecond
			c.Isolate(old)
			begun := time.Now()
			c.AwaitAnotherLeader(old, 6*election) // a round takes up to twice the timeout, and votes may split
			if took := time.Since(begun); took < election*8/10 {
				c.T().Errorf("with %d ticks the election took %v, want about %v or more", ticks, took, election)
			}
			c.Heal()
			c.AwaitManager(old)
		}
	})
}
