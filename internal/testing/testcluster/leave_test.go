package testcluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/client"
	"skep/internal/sys/vfs"
	"skep/internal/testing/testcluster"
)

// leave calls Leave as soon as the node responds and returns the result.
func leave(ctx context.Context, c *testcluster.Cluster, name string) error {
	c.T().Helper()
	c.Logf("%s leaves", name)
	stream, err := c.Machine(name).Client().Local.Leave(ctx, &skep.LeaveRequest{Force: true}, grpc.WaitForReady(true))
	for err == nil {
		_, err = stream.Recv()
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// wantLeft waits for swarmd to exit and checks that its tasks and swarm state are gone.
func wantLeft(c *testcluster.Cluster, name string) {
	c.T().Helper()
	m := c.Machine(name)
	if err := m.Ended(time.Minute); err != nil {
		c.T().Errorf("swarmd on %s failed while leaving: %v", name, err)
	}
	if running := m.RunningTasks(); len(running) > 0 {
		c.T().Errorf("%v still run on %s, which has left", running, name)
	}
	if left := append(m.Files("certificates"), m.Files("raft")...); len(left) > 0 {
		c.T().Errorf("%s has left and has %v", name, left)
	}
}

// wantShutDown waits until the managers report all of a machine's tasks as shut down.
func wantShutDown(c *testcluster.Cluster, name string) {
	c.T().Helper()
	started := c.Machine(name).Started()
	c.Await("the tasks are reported as shut down", 10*time.Second, func() error {
		return c.Ask(func(ctx context.Context, m client.Clients) error {
			r, err := m.Control.ListTasks(ctx, &api.ListTasksRequest{})
			if err != nil {
				return err
			}
			ended := 0
			for _, t := range r.GetTasks() {
				if started[t.GetId()] > 0 && t.GetStatus().GetState() == api.TaskState_SHUTDOWN {
					ended++
				}
			}
			if ended == 0 || ended < len(started) {
				return fmt.Errorf("of %d tasks %d were shut down", len(started), ended)
			}
			return nil
		})
	})
}

func TestLeaveContinuesAfterClientDisconnects(t *testing.T) {
	t.Parallel()
	for _, role := range []api.NodeRole{api.NodeRole_WORKER, api.NodeRole_MANAGER} {
		t.Run(strings.ToLower(role.String()), func(t *testing.T) {
			t.Parallel()
			testcluster.Run(t, 1, func(c *testcluster.Cluster) {
				c.Managers(3)
				leaver := c.Prepare("goes", role)
				leaver.Stopping = 3 * time.Second
				leaver.Restart()
				c.AwaitReady("goes")
				if role == api.NodeRole_MANAGER {
					c.AwaitManager("goes")
					c.Wait(time.Second) // until it is a voter
				}
				c.DeployOn("node.hostname==goes", "web", 2)
				ctx, cancel := context.WithTimeout(c.T().Context(), time.Second)
				defer cancel()
				if err := leave(ctx, c, "goes"); status.Code(err) != codes.DeadlineExceeded {
					c.T().Errorf("leave returned %v, want a timeout while tasks are stopping", err)
				}
				wantLeft(c, "goes")
				wantShutDown(c, "goes")
				c.NoChecks() // no node can run the service
			})
		})
	}
}

// The Leave stream must complete even though the local manager stops first.
func TestLeaderLeaves(t *testing.T) {
	t.Parallel()
	testcluster.Seeds(t, 2, func(c *testcluster.Cluster) {
		c.Managers(4)
		w := c.Writers(4, "m1", "m2", "m3", "m4")
		leader := c.AwaitLeader()
		c.Machine(leader).Stopping = 3 * time.Second
		c.DeployOn("node.hostname=="+leader, "web", 2)
		if err := leave(c.T().Context(), c, leader); err != nil {
			c.T().Errorf("leave: %v", err)
		}
		wantLeft(c, leader)
		c.AwaitAnotherLeader(leader, testcluster.WriteGap)
		w.Next(testcluster.WriteGap)
		wantShutDown(c, leader)
		c.NoChecks() // no node can run the service
	})
}

func TestRejectedLeaveKeepsTasks(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Managers(3)
		leader := c.AwaitLeader()
		others := c.Others(leader)
		kept := c.KeepsTasks(c.DeployOn("node.hostname=="+others[0], "web", 2))
		c.Kill(others[1])
		c.Wait(10 * time.Second) // until the failure is detected
		err := leave(c.T().Context(), c, others[0])
		if err == nil || !strings.Contains(err.Error(), "would lose quorum") {
			c.T().Errorf("leave returned %v, want a quorum error", err)
		}
		kept()
		// The node still accepts tasks.
		c.DeployOn("node.hostname=="+others[0], "more", 2)
		c.Restart(others[1])
	})
}

func TestLeaveRetriesLeadershipTransfer(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Managers(4)
		leader := c.AwaitLeader()
		result := make(chan error, 1)
		c.Isolate(leader)
		go func() { result <- leave(c.T().Context(), c, leader) }()
		c.Wait(2500 * time.Millisecond)
		c.Heal()
		if err := <-result; err != nil {
			c.T().Errorf("leave: %v", err)
		}
		wantLeft(c, leader)
	})
}

func TestLeaveWithoutQuorum(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Managers(3)
		c.Kill("m1")
		c.Kill("m2")
		c.Wait(10 * time.Second) // until the failures are detected
		if err := leave(c.T().Context(), c, "m3"); err != nil {
			c.T().Errorf("leave: %v", err)
		}
		wantLeft(c, "m3")
		c.NoChecks() // no manager is left
	})
}

func TestManagerFailsDuringLeave(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Managers(3)
		leader := c.AwaitLeader()
		failing := c.Machine(leader)
		// A write in progress fails shortly after Leave is called.
		failing.Disk.Inject(vfs.Rule{Op: vfs.OpWrite | vfs.OpSync, Name: "*.log", Delay: 3 * time.Second, Err: syscall.EIO})
		w := c.Writers(1, leader)
		c.Wait(time.Second)
		c.Isolate(leader)
		result := make(chan error, 1)
		go func() { result <- leave(c.T().Context(), c, leader) }()
		if err := failing.Ended(time.Minute); err == nil || !strings.Contains(err.Error(), "input/output error") {
			c.T().Errorf("swarmd exited with %v", err)
		}
		if err := <-result; err == nil {
			c.T().Error("leave succeeded, want an error")
		}
		w.Stop()
		c.NoChecks()
	})
}
