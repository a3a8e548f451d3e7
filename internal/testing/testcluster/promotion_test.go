package testcluster_test

import (
	"syscall"
	"testing"
	"time"

	"skep/api"
	"skep/internal/sys/vfs"
	"skep/internal/testing/testcluster"
)

const cannotRunManager = "this node was promoted but cannot run its manager; retrying: "

func TestPromotedNodeSurvivesManagerThatCannotStart(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		m1, w1 := c.Found("m1"), c.Prepare("w1", api.NodeRole_WORKER)
		w1.Config.Advertise = m1.Addr() // copied from the manager's options
		w1.Restart()
		c.AwaitReady("w1")
		kept := c.KeepsTasks(c.DeployOn("node.hostname==w1", "web", 2))
		if err := c.SetRole("w1", api.NodeRole_MANAGER); err != nil {
			c.T().Fatal(err)
		}
		for _, next := range []string{m1.Addr(), w1.Addr()} { // a restart does not make the failure fatal
			awaitStartingMessage(c, "w1", cannotRunManager+"advertised address "+m1.Addr())
			c.Wait(time.Minute)
			c.AwaitReady("w1")
			if err := w1.Stop(); err != nil || !w1.Logged("swarmd is stopping") {
				c.T().Fatalf("swarmd exited with %v, or did not log that it stops", err)
			}
			w1.Config.Advertise = next
			w1.Restart()
		}
		c.AwaitManager("w1")
		kept()
	})
}

func TestPromotedNodeRetriesItsManager(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Managers(3)
		w1 := c.JoinWorker("w1")
		kept := c.KeepsTasks(c.DeployOn("node.hostname==w1", "web", 2))
		w1.Disk.Inject(vfs.Rule{Op: vfs.OpCreate, Name: "*.log*", Count: 3, Err: syscall.EACCES})
		if err := c.SetRole("w1", api.NodeRole_MANAGER); err != nil {
			c.T().Fatal(err)
		}
		awaitStartingMessage(c, "w1", cannotRunManager)
		c.AwaitManager("w1")
		kept()
	})
}
