package testcluster

import (
	"strconv"

	"skep/api"
)

// Found initializes a swarm on a new machine and waits until it is the leader.
func (c *Cluster) Found(name string) *Machine {
	c.t.Helper()
	m := c.newMachine(name)
	c.Logf("%s initializes a swarm", name)
	m.start()
	c.AwaitLeader()
	return m
}

// JoinManager adds a manager and waits until it is a voter.
func (c *Cluster) JoinManager(name string) *Machine {
	c.t.Helper()
	m := c.Prepare(name, api.NodeRole_MANAGER)
	c.Logf("%s joins as a manager", name)
	m.start()
	c.AwaitManager(name)
	c.Wait(voterDelay)
	return m
}

// JoinWorker adds a worker and waits until it is ready.
func (c *Cluster) JoinWorker(name string) *Machine {
	c.t.Helper()
	m := c.Prepare(name, api.NodeRole_WORKER)
	c.Logf("%s joins as a worker", name)
	m.start()
	c.AwaitReady(name)
	return m
}

// Managers initializes a swarm with n managers named m1, m2, …, and waits until they are ready for tasks.
func (c *Cluster) Managers(n int) {
	c.t.Helper()
	c.Found("m1")
	c.AwaitReady("m1")
	for i := 2; i <= n; i++ {
		c.JoinManager("m" + strconv.Itoa(i))
	}
}

// Workers adds n workers named w1, w2, …
func (c *Cluster) Workers(n int) {
	c.t.Helper()
	for i := 1; i <= n; i++ {
		c.JoinWorker("w" + strconv.Itoa(i))
	}
}

// Add adds a stopped machine with no swarm state. Set its Config or Restore a disk, then call Restart.
func (c *Cluster) Add(name string) *Machine {
	c.t.Helper()
	return c.newMachine(name)
}

// Prepare adds a stopped machine configured to join with the given role. Call Restart to start it.
func (c *Cluster) Prepare(name string, role api.NodeRole) *Machine {
	c.t.Helper()
	leader := c.Leader()
	tokens := c.Swarm().GetRootCa().GetJoinTokens()
	m := c.newMachine(name)
	m.Config.JoinAddr = c.Machine(leader).Addr()
	m.Config.JoinToken = tokens.GetWorker()
	if role == api.NodeRole_MANAGER {
		m.Config.JoinToken = tokens.GetManager()
	}
	return m
}
