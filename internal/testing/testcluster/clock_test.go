package testcluster_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"skep/api"
	"skep/internal/testing/testcluster"
)

// Fault 21 in docs/faults.md. A manager that is ten years ahead takes the certificates of
// all others for expired, one that is behind takes them for yet to begin; it does not lead the others.
// It starts, and is one of them when its clock is right.
func TestAClockThatIsOffByTenYearsKeepsNoManagerFromStarting(t *testing.T) {
	t.Parallel()
	const years = 10 * 365 * 24 * time.Hour
	t.Run("ahead", func(t *testing.T) { t.Parallel(); startsWithClock(t, years) })
	t.Run("behind", func(t *testing.T) { t.Parallel(); startsWithClock(t, -years) })
}

func startsWithClock(t *testing.T, off time.Duration) {
	t.Run("the leader of three", func(t *testing.T) {
		t.Parallel()
		testcluster.Seeds(t, 1, func(c *testcluster.Cluster) {
			c.Managers(3)
			w := c.Writers(4, "m1", "m2", "m3")
			w.Next(testcluster.WriteGap)
			leader := c.AwaitLeader()
			c.Machine(leader).SetClock(off)
			c.Wait(30 * time.Second)
			w.Next(testcluster.WriteGap)
			c.Kill(leader)
			c.Restart(leader)
			w.Next(testcluster.WriteGap)
			c.Wait(30 * time.Second)
			if !c.Machine(leader).Running() {
				c.T().Errorf("%s does not run any more", leader)
			}
			c.Machine(leader).SetClock(0)
			c.Await(leader+" is heard again", 5*time.Minute, func() error { return read(c, leader) })
			w.Next(testcluster.WriteGap)
		})
	})
	t.Run("the only manager", func(t *testing.T) {
		t.Parallel()
		testcluster.Seeds(t, 1, func(c *testcluster.Cluster) {
			c.Found("m1")
			w := c.Writers(2, "m1")
			w.Next(testcluster.WriteGap)
			before := certificate(c, "m1")
			c.Machine("m1").SetClock(off)
			c.Wait(30 * time.Second)
			w.Next(testcluster.WriteGap)
			if beside := time.Until(newest(c, "m1")) - off; beside.Abs() > time.Minute {
				c.T().Errorf("the last write is stamped %s beside the manager's clock", beside)
			}
			c.Kill("m1")
			c.Restart("m1")
			w.Next(testcluster.WriteGap)
			awaitAnother(c, "m1", before) // of no use once the clock is right
			c.Machine("m1").SetClock(0)
			c.Kill("m1")
			c.Restart("m1")
			w.Next(testcluster.WriteGap)
		})
	})
}

// newest returns when a config was last written, as it says.
func newest(c *testcluster.Cluster, name string) (at time.Time) {
	c.T().Helper()
	r, err := c.Control(name).ListConfigs(c.T().Context(), &api.ListConfigsRequest{})
	if err != nil {
		c.T().Fatal(err)
	}
	var last uint64
	for _, config := range r.GetConfigs() {
		if v := config.GetMeta().GetVersion().GetIndex(); v > last {
			last, at = v, config.GetMeta().GetUpdatedAt().AsTime()
		}
	}
	return at
}

// Fault 21. The clocks of a whole swarm were ahead for as long as its certificates last, and are right
// again: what the nodes were given meanwhile has not begun, and they get others in its place.
func TestCertificatesThatAreYetToBeginAreReplaced(t *testing.T) {
	t.Parallel()
	testcluster.Seeds(t, 1, func(c *testcluster.Cluster) {
		c.Found("m1")
		c.Workers(1)
		kept := c.KeepsTasks(c.Deploy("web", 2))
		for _, ahead := range []time.Duration{100 * 24 * time.Hour, 0} {
			before := make(map[string]string)
			for _, name := range c.Names() {
				before[name] = certificate(c, name)
				c.Kill(name)
				c.Machine(name).SetClock(ahead)
			}
			for _, name := range c.Names() {
				c.Restart(name)
			}
			for _, name := range c.Names() {
				awaitAnother(c, name, before[name])
				c.AwaitReady(name)
			}
		}
		kept()
	})
}

// awaitAnother waits until a machine keeps another certificate than before.
func awaitAnother(c *testcluster.Cluster, name, before string) {
	c.T().Helper()
	c.Await(name+" has another certificate", time.Minute, func() error {
		if certificate(c, name) == before {
			return errors.New("it is still the same one")
		}
		return nil
	})
}

// Fault 21. A swarm was founded while the clock was wrong, as it is on a machine without a battery
// until somebody tells it the time. Its root is the one thing that nobody issues anew by himself.
func TestASwarmThatWasFoundedWithAWrongClockOutlivesItsCorrection(t *testing.T) {
	t.Parallel()
	const year = 365 * 24 * time.Hour
	for _, test := range []struct {
		name           string
		founded, right time.Duration
	}{{"ahead", 10 * year, 0}, {"behind", 0, 40 * year}} {
		for _, restarts := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, restarts=%v", test.name, restarts), func(t *testing.T) {
				t.Parallel()
				testcluster.Seeds(t, 1, func(c *testcluster.Cluster) {
					m1, w1 := c.Add("m1"), c.Add("w1")
					m1.SetClock(test.founded)
					m1.Restart()
					c.AwaitLeader()
					before := certificate(c, "m1")
					if restarts {
						c.Kill("m1")
					}
					m1.SetClock(test.right)
					if restarts {
						c.Restart("m1")
					}
					awaitAnother(c, "m1", before)
					w1.SetClock(test.right)
					w1.Config.JoinAddr, w1.Config.JoinToken = m1.Addr(), c.Swarm().GetRootCa().GetJoinTokens().GetWorker()
					w1.Restart()
					c.AwaitReady("w1")
				})
			})
		}
	}
}
