package testcluster_test

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/internal/testing/testcluster"
)

// savedManagers returns the managers in a machine's state.json.
func savedManagers(c *testcluster.Cluster, name string) []string {
	c.T().Helper()
	file, err := c.Machine(name).Disk.Open(testcluster.StateDir + "/state.json")
	if err != nil {
		c.T().Fatal(err)
	}
	defer file.Close()
	data, err := io.ReadAll(file)
	if err != nil {
		c.T().Fatal(err)
	}
	var state struct{ Managers []string }
	if err := json.Unmarshal(data, &state); err != nil {
		c.T().Fatal(err)
	}
	return state.Managers
}

// awaitManagerList waits until an agent lists exactly these managers, in memory and on disk.
func awaitManagerList(c *testcluster.Cluster, name string, managers ...string) {
	c.T().Helper()
	var want []string
	for _, m := range managers {
		want = append(want, c.Machine(m).Addr())
	}
	slices.Sort(want)
	c.Await(name+" knows "+strings.Join(managers, ", "), time.Minute, func() error {
		got := slices.Sorted(slices.Values(c.Status(name).GetManagers()))
		if !slices.Equal(got, want) {
			return fmt.Errorf("its list is %v, want %v", got, want)
		}
		if got := savedManagers(c, name); !slices.Equal(got, want) {
			return fmt.Errorf("its state.json has %v, want %v", got, want)
		}
		return nil
	})
}

// changeRole retries SetRole until it succeeds.
func changeRole(c *testcluster.Cluster, name string, role api.NodeRole) {
	c.T().Helper()
	c.Await(name+" changes role", time.Minute, func() error { return c.SetRole(name, role) })
}

// Agents receive the manager list over their sessions and persist it. The list tracks joins, removals
// and address changes without disturbing tasks.
func TestAgentsTrackManagerList(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Found("m1")
		c.Workers(1)
		tasksAreKept := c.KeepsTasks(c.Deploy("web", 2))
		awaitManagerList(c, "w1", "m1")
		c.JoinManager("m2")
		awaitManagerList(c, "w1", "m1", "m2")
		c.JoinManager("m3")
		awaitManagerList(c, "w1", "m1", "m2", "m3")
		awaitManagerList(c, "m2", "m1", "m2", "m3") // managers run agents too

		// A new address replaces the old one.
		follower := c.Others(c.AwaitLeader(), "w1")[0]
		if err := c.Machine(follower).Stop(); err != nil {
			c.T().Fatal(err)
		}
		c.Machine(follower).Move("10.0.7.7")
		c.Restart(follower)
		c.AwaitManager(follower)
		awaitManagerList(c, "w1", "m1", "m2", "m3")

		// Demotion removes a manager from the list and promotion adds it back.
		changeRole(c, follower, api.NodeRole_WORKER)
		rest := c.Others(follower, "w1")
		awaitManagerList(c, "w1", rest...)
		awaitManagerList(c, follower, rest...)
		changeRole(c, follower, api.NodeRole_MANAGER)
		awaitManagerList(c, "w1", "m1", "m2", "m3")

		// A worker that missed a change gets the current list from a remaining manager.
		if err := c.Machine("w1").Stop(); err != nil {
			c.T().Fatal(err)
		}
		c.AwaitManager(follower)
		changeRole(c, follower, api.NodeRole_WORKER)
		c.Await(follower+" has left", time.Minute, func() error { return checkDemoted(c, follower) })
		c.Machine(follower).Kill()
		c.Await(follower+" is removed", time.Minute, func() error { return c.RemoveNode(follower, true) })
		if got := savedManagers(c, "w1"); len(got) != 3 {
			c.T().Errorf("stopped worker has managers %v, want the previous three", got)
		}
		c.Restart("w1")
		c.AwaitReady("w1")
		awaitManagerList(c, "w1", rest...)
		tasksAreKept()
	})
}
