package testcluster_test

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"syscall"
	"testing"
	"time"

	"filippo.io/age"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sys/vfs"
	"skep/internal/testing/testcluster"
	"skep/node"
)

type backupFile struct {
	data []byte
	key  string
}

func takeBackup(c *testcluster.Cluster, name string) backupFile {
	c.T().Helper()
	key, err := age.GenerateX25519Identity() //nolint:staticcheck // the released format of backup keys
	if err != nil {
		c.T().Fatal(err)
	}
	b := backupFile{key: key.String()}
	stream, err := skep.NewBackupClient(c.Machine(name).Socket()).CreateBackup(c.T().Context(), &skep.BackupRequest{PublicKey: key.Recipient().String()})
	for err == nil {
		var chunk *skep.BackupChunk
		chunk, err = stream.Recv()
		b.data = append(b.data, chunk.GetData()...)
	}
	if !errors.Is(err, io.EOF) {
		c.T().Fatal(err)
	}
	return b
}

// restore restores b onto disk, with a clock offset of d.
func (b backupFile) restore(c *testcluster.Cluster, disk *vfs.Mem, d time.Duration) (*node.Restored, error) {
	return node.Restore(c.T().Context(), node.Config{
		StateDir: testcluster.StateDir,
		Now:      func() time.Time { return time.Now().Add(d) },
		Machine:  node.Machine{FS: disk, Lock: func(string) (io.Closer, error) { return io.NopCloser(nil), nil }},
	}, bytes.NewReader(b.data), b.key)
}

// restartFrom starts a stopped machine from b, after a power loss that follows the restore.
func restartFrom(c *testcluster.Cluster, name string, b backupFile, d time.Duration) *node.Restored {
	c.T().Helper()
	disk := vfs.NewMem()
	r, err := b.restore(c, disk, d)
	if err != nil {
		c.T().Fatal(err)
	}
	c.Machine(name).Disk = disk.Crash(c.Rand)
	c.Restart(name)
	c.AwaitLeader()
	return r
}

func TestRestoreFromFollowerBackup(t *testing.T) {
	t.Parallel()
	testcluster.Seeds(t, 1, func(c *testcluster.Cluster) {
		c.Managers(3)
		c.Workers(2)
		kept := c.KeepsTasks(c.Deploy("web", 4))
		b := takeBackup(c, "m3")
		for _, name := range []string{"m1", "m2", "m3"} {
			c.Kill(name)
		}
		c.Wait(time.Minute)
		restartFrom(c, "m3", b, 0)
		c.AwaitReady("w1")
		c.AwaitReady("w2")

		// The old managers return as workers and can be promoted again.
		for _, name := range []string{"m1", "m2"} {
			c.Restart(name)
			c.Wait(30 * time.Second)
			c.AwaitReady(name)
			if c.Status(name).GetManager() {
				c.T().Fatalf("%s is still a manager", name)
			}
			if err := c.SetRole(name, api.NodeRole_MANAGER); err != nil {
				c.T().Fatal(err)
			}
			c.AwaitManager(name)
		}
		c.Wait(5 * time.Second)
		c.Kill("m3")
		c.AwaitAnotherLeader("m3", time.Minute)
		c.Restart("m3")
		c.AwaitManager("m3")
		kept()
	})
}

// The workers have backed off as far as they do, and still list the four managers that are lost.
func TestWorkersFindTheOnlyRestoredManager(t *testing.T) {
	t.Parallel()
	lost := []string{"m1", "m2", "m3", "m4"}
	for _, fault := range []string{"refusing", "silent"} {
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			testcluster.Seeds(t, 1, func(c *testcluster.Cluster) {
				c.Managers(5)
				c.Workers(6)
				kept := c.KeepsTasks(c.Deploy("web", 6))
				b := takeBackup(c, "m5")
				for _, name := range append(lost, "m5") {
					c.Kill(name)
				}
				if fault == "silent" {
					c.Partition(lost, c.Others(lost...))
				}
				c.Wait(3 * time.Minute)
				restartFrom(c, "m5", b, 0)
				c.Wait(time.Minute)
				kept()
				c.NoChecks() // the lost managers never return
			})
		})
	}
}

// All certificates in the backup have expired. The worker has renewed its own since.
func TestRestoreWithExpiredCertificate(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Found("m1")
		c.Workers(1)
		kept := c.KeepsTasks(c.Deploy("web", 2))
		b := takeBackup(c, "m1")
		restartWithClock(c, 100*day, "m1", "w1")
		wantRenewed(c, 100*day, "m1", "w1")
		c.Kill("m1")
		if r := restartFrom(c, "m1", b, 100*day); !r.Expired {
			c.T().Error("the expired certificate was not reported")
		}
		wantRenewed(c, 100*day, "m1")
		c.Wait(time.Minute)
		c.AwaitReady("w1")
		kept()
	})
}

func TestFailedRestoreLeavesNoFiles(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Found("m1")
		b := takeBackup(c, "m1")
		for skip := 0; ; skip++ {
			disk := vfs.NewMem()
			disk.Inject(vfs.Rule{Op: vfs.OpCreate | vfs.OpRename | vfs.OpSyncDir, Skip: skip, Count: 1, Err: syscall.EIO})
			_, err := b.restore(c, disk, 0)
			if err == nil && skip > 0 {
				return
			}
			if left, _ := disk.List(testcluster.StateDir); !errors.Is(err, syscall.EIO) || len(left) > 0 {
				c.T().Fatalf("fault at operation %d: got error %v and files %v", skip, err, left)
			}
		}
	})
}

func TestBackupFromBeforeRootRotationIsNotTrusted(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Found("m1")
		c.Workers(2)
		b := takeBackup(c, "m1")
		replaceRoot(c)()
		wantTrusted(c, c.Names()...)
		current, _ := identity(c, "w1")
		c.Kill("m1")
		c.Kill("w2")
		restartFrom(c, "m1", b, 0)
		c.Restart("w2")
		c.Wait(2 * time.Minute)
		for _, name := range []string{"w1", "w2"} {
			if root, _ := identity(c, name); root.Digest() != current.Digest() {
				c.T().Errorf("%s trusts the retired root", name)
			}
			if n, err := c.Node(name); err != nil || n.GetStatus().GetState() != api.NodeStatus_DOWN {
				c.T().Errorf("the restored manager sees %s as %v, %v; want down", name, n.GetStatus(), err)
			}
			if !c.Machine(name).Logged("was retired by a CA rotation") {
				c.T().Errorf("%s did not log why it rejects the manager", name)
			}
		}
		c.NoChecks() // the workers never return
	})
}

func TestHealthNamesNodeThatJoinedAfterBackup(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, 1, func(c *testcluster.Cluster) {
		c.Found("m1")
		b := takeBackup(c, "m1")
		w1 := c.JoinWorker("w1")
		c.DeployOn("node.hostname==w1", "web", 1)
		c.Kill("m1")
		restartFrom(c, "m1", b, 0)
		warnings := func() (texts []string) {
			health, err := skep.NewInsightClient(c.Machine("m1").Socket()).ClusterHealth(c.T().Context(), &skep.ClusterHealthRequest{})
			if err != nil {
				c.T().Fatal(err)
			}
			for _, p := range health.GetProblems() {
				if p.GetSeverity() >= skep.Problem_WARNING {
					texts = append(texts, p.GetWhat()+": "+p.GetNext())
				}
			}
			return texts
		}
		want := "not members: w1 (" + w1.IP() + "): on each, run 'swarmctl cluster leave'"
		for range 10 { // the warning lasts as long as the node keeps trying
			c.Wait(30 * time.Second)
			if got := warnings(); len(got) != 1 || !strings.Contains(got[0], want) {
				c.T().Fatalf("got warnings %q, want %q", got, want)
			}
		}
		if err := errors.Join(leave(c.T().Context(), c, "w1"), w1.Ended(time.Minute)); err != nil {
			c.T().Fatal(err)
		}
		c.Wait(2 * time.Minute)
		if got, tasks := warnings(), w1.RunningTasks(); len(got)+len(tasks) > 0 {
			c.T().Errorf("after the remedy: warnings %q, tasks %q", got, tasks)
		}
	})
}
