package testcluster_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"skep/api"
	"skep/ca"
	"skep/internal/testing/testcluster"
	"skep/vfs"
	"skep/vfs/vfstest"
)

const day = 24 * time.Hour

// identity returns what a machine has on its disk.
func identity(c *testcluster.Cluster, name string) (*ca.Root, *ca.Certificate) {
	c.T().Helper()
	root, cert, err := ca.NewFiles(c.Machine(name).Disk, testcluster.StateDir+"/certificates").Load(time.Now())
	if err != nil {
		c.T().Fatal(err)
	}
	return root, cert
}

// sleep has machines down together for so long.
func sleep(c *testcluster.Cluster, d time.Duration, names ...string) {
	c.T().Helper()
	for _, name := range names {
		if err := c.Machine(name).Stop(); err != nil {
			c.T().Errorf("%s ends with %v", name, err)
		}
	}
	for _, name := range names {
		c.Machine(name).SetClock(d)
		c.Restart(name)
	}
}

// wantRenewed waits until machines keep certificates that last, by clocks that are off by d.
func wantRenewed(c *testcluster.Cluster, d time.Duration, names ...string) {
	c.T().Helper()
	for _, name := range names {
		c.Await(name+" has a certificate that lasts", time.Minute, func() error {
			_, cert := identity(c, name)
			return cert.Valid(time.Now().Add(d + 80*day))
		})
	}
}

// wantTrusted waits until machines trust the swarm's root of today and no other.
func wantTrusted(c *testcluster.Cluster, names ...string) {
	c.T().Helper()
	want := c.Swarm().GetRootCa().GetCaCertHash()
	for _, name := range names {
		c.Await(name+" trusts the root of today", time.Minute, func() error {
			if root, _ := identity(c, name); ca.HashOf(root.PEM()) != want {
				return fmt.Errorf("it trusts %s, and not %s", ca.HashOf(root.PEM()), want)
			}
			return nil
		})
	}
}

func TestTheRootsKeyLeavesTheDiskWhenTheSwarmHoldsIt(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		m := c.Found("m1")
		c.Await("the key is not on the disk", time.Minute, func() error {
			if files := m.Files("certificates"); slices.Contains(files, "swarm-root-ca.key") {
				return fmt.Errorf("there are %v", files)
			}
			return nil
		})
	})
}

// Fault 22 in docs/faults.md: both were down for a hundred days, and their certificates
// ended ten days ago. The manager, alone, lets itself in, and the worker in turn.
func TestNodesWhoseCertificatesExpiredWhileTheyWereDownComeBack(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Found("m1")
		c.Workers(1)
		id := c.Status("w1").GetNodeId()
		sleep(c, 100*day, "m1", "w1")
		wantRenewed(c, 100*day, "m1", "w1")
		if !c.Machine("m1").Logged("the local clock shows") {
			c.T().Error("the manager's log does not say that the clock may be wrong")
		}
		c.AwaitReady("w1")
		if is := c.Status("w1").GetNodeId(); is != id {
			c.T().Errorf("the worker came back as node %s, it was %s", is, id)
		}
	})
}

// Fault 22 in docs/faults.md: all three managers were down for too long. None can show the
// others a certificate that they would take, and still they find each other.
func TestManagersWhoseCertificatesAllExpiredFindEachOther(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Managers(3)
		sleep(c, 150*day, c.Names()...)
		wantRenewed(c, 150*day, c.Names()...)
	})
}

// Fault 22 in docs/faults.md: a node keeps its certificate of the new root and goes down
// before it has heard that this is the swarm's root now. When it is back the managers' certificates
// lead to the new root only.
func TestANodeThatWasDownWhenTheRootChangedFollows(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Found("m1")
		c.Workers(1)
		old, _ := identity(c, "w1")
		replaceRoot(c)()
		wantTrusted(c, "w1")
		if err := c.Machine("w1").Stop(); err != nil {
			c.T().Fatal(err)
		}
		vfstest.WriteFile(c.T(), c.Machine("w1").Disk, testcluster.StateDir+"/certificates/swarm-root-ca.crt", old.PEM())

		// The manager renews, and its new certificate needs no way to the old root any more.
		sleep(c, 80*day, "m1")
		c.Await("the manager has renewed", time.Minute, func() error {
			if _, cert := identity(c, "m1"); strings.Count(string(cert.PEM()), "BEGIN") != 1 {
				return errors.New("its certificate comes with a way to the old root")
			}
			return nil
		})
		sleep(c, 80*day, "w1")
		wantTrusted(c, "w1")
		wantRenewed(c, 80*day, "w1")
	})
}

// Fault 21 in docs/faults.md: a clock that is wrong by ten years is named, costs nobody a
// certificate, and is forgotten when it is right again.
func TestAWrongClockIsNamedAndForgotten(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Managers(3)
		c.Workers(1)
		for _, name := range []string{"w1", c.Others(c.AwaitLeader(), "w1")[0]} {
			before := certificate(c, name)
			sleep(c, 10*365*day, name)
			c.Wait(time.Minute) // it tries all ways to another certificate
			for _, text := range []string{"expired at", "the local clock shows", "failed to renew"} {
				if !c.Machine(name).Logged(text) {
					c.T().Errorf("the log of %s does not say %q", name, text)
				}
			}
			if after := certificate(c, name); after != before {
				c.T().Errorf("%s has the certificate %s and had %s", name, after, before)
			}
			sleep(c, 0, name)
			c.AwaitReady(name)
			if _, cert := identity(c, name); cert.Valid(time.Now()) != nil {
				c.T().Errorf("%s keeps a certificate that is not valid: %v", name, cert.Valid(time.Now()))
			}
		}
	})
}

// Fault 36 in docs/faults.md: roots and tokens are replaced while clients write through every
// manager. No request fails but with the advice to repeat it, and what was worth something before is
// worth nothing afterwards.
func TestRootsAndTokensRotateUnderLoad(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Managers(3)
		c.Workers(1)
		w := c.Writers(8, "m1", "m2", "m3")
		worker, manager := c.Prepare("late worker", api.NodeRole_WORKER), c.Prepare("late manager", api.NodeRole_MANAGER)
		for range 3 {
			replaceRoot(c)()
		}
		update(c, c.Swarm().GetSpec(), &api.KeyRotation{WorkerJoinToken: true, ManagerJoinToken: true})
		w.Next(testcluster.WriteGap)
		w.Stop()
		if errs := w.Unadvised(); len(errs) > 0 {
			c.T().Errorf("clients were told, without the advice to try again: %v", errs)
		}
		wantTrusted(c, "m1", "m2", "m3", "w1")
		for _, late := range []*testcluster.Machine{worker, manager} {
			late.Restart()
			if err := late.Ended(time.Minute); err == nil || !strings.Contains(err.Error(), "does not match fingerprint") {
				c.T().Errorf("%s, with an old token, ends with %v", late.Name, err)
			}
		}
	})
}

// Faults 10 and 22 in docs/faults.md together: a node's new certificate was signed and never
// kept, since its disk was full or it ended in between, and then its old one expired.
func TestANodeThatCouldNotKeepItsNewCertificateComesBackAfterTheOldOneExpired(t *testing.T) {
	t.Parallel()
	testcluster.Seeds(t, 1, func(c *testcluster.Cluster) {
		c.Found("m1")
		c.Workers(1)
		w1 := c.Machine("w1")
		before := certificate(c, "w1")
		fault := w1.Disk.Inject(vfs.Rule{Op: vfs.OpCreate, Name: "swarm-node.crt.new", Err: syscall.ENOSPC})
		for _, name := range c.Names() {
			c.Machine(name).SetClock(80 * day)
		}
		c.Await("a certificate was signed and not kept", time.Minute, func() error {
			if fault.Hits() == 0 {
				return errors.New("there was none")
			}
			return nil
		})
		c.Kill("w1")
		fault.Remove()
		for _, name := range c.Names() {
			c.Machine(name).SetClock(100 * day)
		}
		if certificate(c, "w1") != before {
			c.T().Fatal("it has kept another certificate")
		}
		c.Restart("w1")
		awaitAnother(c, "w1", before)
		c.AwaitReady("w1")
	})
}
