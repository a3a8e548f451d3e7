package testcluster_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/internal/testing/election"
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
			old, timeout := c.AwaitLeader(), time.Duration(ticks)*election.Tick
			c.Isolate(old)
			begun := time.Now()
			c.AwaitAnotherLeader(old, election.Round(timeout)+2*election.Tick)
			if took := time.Since(begun); took < timeout*8/10 {
				c.T().Errorf("with %d ticks the election took %v, want about %v or more", ticks, took, timeout)
			}
			c.Heal()
			c.AwaitManager(old)
		}
	})
}
