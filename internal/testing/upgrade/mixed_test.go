//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"skep/api/skep"
)

// newMixedCluster starts two autolocked managers that stay in the middle of an upgrade: the first runs the release,
// and the second this build.
func newMixedCluster(t *testing.T, release string) *cluster {
	c := emptyCluster(t, release)
	first, second := c.newNode("m1"), c.newNode("m2")
	c.managers = []*node{first, second}
	c.start(first, c.released, "--autolock")
	c.unlockKey = c.swarmctl("cluster", "unlock-key", "-q")
	c.tolerateSlowNodes()
	c.start(second, c.current, "--join-addr", first.addr, "--join-token", c.swarmctl("cluster", "join-token", "-q", "manager"))
	return c
}

// lead makes the manager of a mixed cluster that runs bin the leader, by restarting the other.
func (c *cluster) lead(bin string) {
	other, otherBin := c.managers[0], c.released
	if bin == c.released {
		other, otherBin = c.managers[1], c.current
	}
	// The successor has no quorum until the other is back, so it can lose the next election.
	for c.awaitLeader() == other {
		c.restart(other, otherBin)
	}
}

// awaitLeader waits until every manager is reachable and votes, and returns the leader.
func (c *cluster) awaitLeader() (leader *node) {
	c.t.Helper()
	c.eventually(func(ctx context.Context) error {
		health, err := c.managers[0].insight.ClusterHealth(ctx, &skep.ClusterHealthRequest{})
		if err != nil {
			return err
		}
		voters := slices.DeleteFunc(slices.Clone(health.Managers), func(m *skep.ManagerHealth) bool {
			return m.Learner || m.Reachability != skep.ManagerHealth_REACHABLE
		})
		i := slices.IndexFunc(voters, (*skep.ManagerHealth).GetLeader)
		if i < 0 || len(voters) != len(c.managers) {
			return fmt.Errorf("the managers are not ready: %v", health.Managers)
		}
		leader = c.managers[slices.IndexFunc(c.managers, func(m *node) bool { return m.addr == voters[i].Addr })]
		return nil
	})
	return leader
}
