package testcluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"skep/api"
)

// Leader returns the name of the leader, or "". A partitioned leader may not have stepped down yet, so
// if several claim leadership it returns the first to serve a linearizable read.
func (c *Cluster) Leader() string {
	c.t.Helper()
	return c.leaderOf(c.names)
}

func (c *Cluster) leaderOf(names []string) string {
	c.t.Helper()
	var claimants []string
	for _, name := range names {
		if info := c.Status(name); info.GetLeader() {
			claimants = append(claimants, name)
		}
	}
	if len(claimants) == 1 {
		return claimants[0]
	}
	for _, name := range claimants {
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
		_, err := c.Control(name).ListClusters(ctx, &api.ListClustersRequest{})
		cancel()
		if err == nil {
			return name
		}
	}
	return ""
}

// AwaitLeader waits for a leader and returns its name.
func (c *Cluster) AwaitLeader() string {
	c.t.Helper()
	var leader string
	c.Await("a leader", awaitTimeout, func() error {
		if leader = c.Leader(); leader == "" {
			return fmt.Errorf("no leader: %s", c.states())
		}
		return nil
	})
	return leader
}

// AwaitAnotherLeader waits for a leader other than old and returns its name.
func (c *Cluster) AwaitAnotherLeader(old string, limit time.Duration) string {
	c.t.Helper()
	var leader string
	c.Await("a leader other than "+old, limit, func() error {
		if leader = c.leaderOf(c.Others(old)); leader == "" {
			return fmt.Errorf("no leader: %s", c.states())
		}
		return nil
	})
	return leader
}

func (c *Cluster) states() string {
	var out string
	for _, name := range c.names {
		info := c.Status(name)
		switch {
		case info == nil && c.machines[name].Running():
			out += name + " does not answer; "
		case info == nil:
			out += name + " is down; "
		default:
			out += fmt.Sprintf("%s: %v leader=%v %s; ", name, info.GetState(), info.GetLeader(), info.GetMessage())
		}
	}
	return out
}

// AwaitManager waits until a machine is a reachable manager that serves reads.
func (c *Cluster) AwaitManager(name string) {
	c.t.Helper()
	c.Await(name+" is a manager", awaitTimeout, func() error {
		node, err := c.Node(name)
		switch {
		case err != nil:
			return err
		case node.GetManagerStatus() == nil:
			return fmt.Errorf("no manager status: %s", c.states())
		case node.GetManagerStatus().GetReachability() != api.RaftMemberStatus_REACHABLE:
			return fmt.Errorf("its manager is %v", node.GetManagerStatus().GetReachability())
		}
		ctx, cancel := context.WithTimeout(c.t.Context(), callLimit)
		defer cancel()
		_, err = c.Control(name).ListClusters(ctx, &api.ListClustersRequest{})
		return err
	})
	c.AwaitReady(name)
}

// AwaitReady waits until a node is ready and its socket responds. The session may start before the
// socket exists.
func (c *Cluster) AwaitReady(name string) {
	c.t.Helper()
	c.Await(name+" is ready", awaitTimeout, func() error {
		node, err := c.Node(name)
		if err != nil {
			return err
		}
		if node.GetStatus().GetState() != api.NodeStatus_READY {
			return fmt.Errorf("it is %v: %s", node.GetStatus().GetState(), c.states())
		}
		if c.Status(name).GetNodeId() != node.GetId() {
			return errors.New("its socket does not answer yet")
		}
		return nil
	})
}

// Await polls until f returns nil. On timeout it fails the test with the last error. The limit
// excludes split votes.
func (c *Cluster) Await(what string, limit time.Duration, f func() error) {
	c.t.Helper()
	begun := time.Now()
	for {
		err := f()
		if err == nil {
			if took := time.Since(begun); took > poll {
				c.Logf("%s: after %v", what, took)
			}
			return
		}
		if c.Since(begun) > limit {
			c.t.Fatalf("%s: timed out after %v: %v", what, limit, err)
		}
		c.Wait(poll)
	}
}

// Wait sleeps in fake time.
func (c *Cluster) Wait(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	<-timer.C
}
