//go:build upgrade

package upgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sys/version"
	"skep/internal/testing/testhost"
)

// Once every manager is upgraded, the release opens neither a manager's directory nor a new backup, and none of its
// nodes becomes a manager. A worker can still go back, and so can the swarm, with the backup from before.
func TestGoingBack(t *testing.T) { fromEach(t, goBack, latestRelease) }

func goBack(t *testing.T, release string) {
	c := newCluster(t, release)
	c.tolerateSlowNodes()
	m1, m2, m3 := c.managers[0], c.managers[1], c.managers[2]
	c.createPinned("earlier", "w1")
	task := c.runningTask("earlier")

	// The backup is taken as late as 'cluster upgrade' may take it: by an upgraded manager, before the last one restarts.
	c.restart(m1, c.current)
	c.restart(m2, c.current)
	before := c.backUp("before")
	c.restart(m2, c.released)
	c.restart(m2, c.current)
	c.restart(m3, c.current)
	for _, m := range c.managers {
		c.awaitFormat(m, version.Current)
	}
	c.swarmctl("service", "create", "later", "--replicas", "0", "--process", "true")
	after := c.backUp("after")

	const needsUpgrade = "but the managers of this swarm need Skep"
	c.expectFailure(needsUpgrade, filepath.Join(c.released, "swarmctl"), "-s", m1.socket, "node", "promote", "w1")
	c.expectFailure(needsUpgrade, filepath.Join(c.released, "swarmd"), "-d", "joining", "--listen-control-api", "joining.sock", "--gossip", "off",
		"--listen-remote-api", testhost.Addr(t), "--join-addr", m1.addr, "--join-token", c.swarmctl("cluster", "join-token", "-q", "manager"))

	newerFormat := fmt.Sprintf("has format %d, ", version.Current)
	c.expectFailure(newerFormat, filepath.Join(c.released, "swarmd"), "restore", after, "--key-file", after+".key", "-d", "refused")
	c.restore(c.current, after, "newer")
	c.stop(m2)
	for _, dir := range []string{m2.name, "newer"} {
		c.expectFailure(newerFormat, filepath.Join(c.released, "swarmd"), "-d", dir, "--listen-control-api", "refused.sock")
	}
	c.start(m2, c.current)
	c.awaitHealthy()

	c.restart(c.worker, c.current)
	c.restart(c.worker, c.released)
	c.swarmctl("node", "demote", "m3")
	c.awaitFormat(m3, 1)
	c.managers = c.managers[:2]
	c.restart(m3, c.released)

	c.stop(m1)
	c.stop(m2)
	c.stop(m3)
	if err := os.Rename(filepath.Join(c.dir, m1.name), filepath.Join(c.dir, "upgraded")); err != nil {
		t.Fatal(err)
	}
	c.restore(c.released, before, m1.name)
	c.start(m1, c.released)
	if services := c.swarmctl("service", "ls"); !strings.Contains(services, "earlier") || strings.Contains(services, "later") {
		t.Errorf("the restored swarm has these services:\n%s", services)
	}
	c.createPinned("again", "w1") // the worker has reconnected
	if now := c.runningTask("earlier"); now.Id != task.Id || now.Status.GetContainer().GetPid() != task.Status.GetContainer().GetPid() {
		t.Errorf("task %v has replaced %v", now, task)
	}
}

// expectNoRollingUpgrade checks that swarmctl and an upgraded manager both name the way for a swarm that is too far behind,
// and that this manager can still go back.
func (c *cluster) expectNoRollingUpgrade() {
	const way = "all managers must be upgraded together"
	c.expectFailure(way, filepath.Join(c.current, "swarmctl"), "-s", c.managers[0].socket, "cluster", "upgrade")
	m := c.managers[2]
	c.stop(m)
	c.launch(m, c.current)
	c.eventually(func(ctx context.Context) error {
		status, err := m.Local.Status(ctx, &skep.StatusRequest{})
		if err != nil {
			return err
		}
		if !strings.Contains(status.Message, way) {
			return fmt.Errorf("%s has not refused the other managers: %v", m.name, status)
		}
		return nil
	})
	c.restart(m, c.released)
	c.awaitHealthy()
}

func (c *cluster) restart(n *node, bin string) {
	c.t.Helper()
	c.stop(n)
	c.start(n, bin)
}

// backUp saves the swarm's state, and returns the path of the file. Its key is next to it, with the suffix .key.
func (c *cluster) backUp(name string) string {
	c.t.Helper()
	file := filepath.Join(c.dir, name+".backup")
	if err := os.WriteFile(file+".key", []byte(c.swarmctl("cluster", "backup", file)), 0o600); err != nil {
		c.t.Fatal(err)
	}
	return file
}

// restore restores a file from backUp into a state directory, with the swarmd in bin.
func (c *cluster) restore(bin, file, dir string) {
	c.t.Helper()
	cmd := exec.CommandContext(c.context(), filepath.Join(bin, "swarmd"), "restore", file, "--key-file", file+".key", "-d", filepath.Join(c.dir, dir))
	if out, err := cmd.CombinedOutput(); err != nil {
		c.t.Fatalf("%v: %v\n%s", cmd, err, out)
	}
}

func (c *cluster) expectFailure(want, program string, args ...string) {
	c.t.Helper()
	cmd := exec.CommandContext(c.context(), program, args...)
	cmd.Dir = c.dir
	cmd.Env = []string{"HOME=" + c.dir} // without a PATH, so that it cannot run ssh
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
		c.t.Errorf("%v: got %v, want a failure with %q:\n%s", cmd, err, want, out)
	}
}

// awaitFormat waits until the state directory of n has a format.
func (c *cluster) awaitFormat(n *node, want version.Release) {
	c.t.Helper()
	c.eventually(func(context.Context) error {
		var stored struct{ Format version.Release }
		if err := json.Unmarshal(must(os.ReadFile(filepath.Join(c.dir, n.name, "state.json")))(c.t), &stored); err != nil {
			return err
		}
		if stored.Format != want {
			return fmt.Errorf("the directory of %s has format %d, want %d", n.name, stored.Format, want)
		}
		return nil
	})
}

func (c *cluster) runningTask(service string) *api.Task {
	c.t.Helper()
	for _, t := range must(c.managers[0].Control.ListTasks(c.context(), &api.ListTasksRequest{}))(c.t).Tasks {
		if t.ServiceAnnotations.GetName() == service && t.Status.State == api.TaskState_RUNNING {
			return t
		}
	}
	c.t.Fatalf("service %s has no running task", service)
	return nil
}
