//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/client"
	"skep/internal/testing/testhost"
)

// timeout bounds each wait. It only matters when the test fails.
const timeout = 2 * time.Minute

// Released commits. "make test-upgrade" builds each into $SKEP_CACHE/release-COMMIT.
const (
	release1  = "4cbf4b0"
	release12 = "ee4afd1c"
	// latestRelease is the only one that runs in one swarm with this build's managers.
	latestRelease = "a304f41a"
)

// fromEach runs a test as one subtest per release. The Makefile selects releases by these names.
func fromEach(t *testing.T, test func(t *testing.T, release string), releases ...string) {
	t.Parallel()
	for _, release := range releases {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			test(t, release)
		})
	}
}

// cluster is a swarm of swarmd processes on loopback.
type cluster struct {
	t *testing.T
	// released and current are the directories with each version's binaries.
	released, current string
	// cli is the one whose swarmctl is used, at first the released one.
	cli            string
	dir, unlockKey string
	managers       []*node
	worker         *node
}

type node struct {
	client.Clients
	insight                     skep.InsightClient
	name, addr, metrics, socket string
	flags                       []string
	process                     *exec.Cmd
}

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func emptyCluster(t *testing.T, release string) *cluster {
	bin, cache := os.Getenv("SKEP_BIN"), os.Getenv("SKEP_CACHE")
	if bin == "" || cache == "" {
		t.Fatal("SKEP_BIN or SKEP_CACHE is not set: run make test-upgrade")
	}
	released := filepath.Join(cache, "release-"+release)
	return &cluster{t: t, released: released, current: bin, cli: released, dir: t.TempDir()}
}

// newCluster starts three autolocked managers and a worker, all of the released version.
func newCluster(t *testing.T, release string) *cluster {
	c := emptyCluster(t, release)
	first := c.newNode("m1")
	c.managers = []*node{first}
	c.start(first, c.released, "--autolock")
	c.unlockKey = c.swarmctl("cluster", "unlock-key", "-q")
	c.managers = append(c.managers, c.join("m2", "manager"), c.join("m3", "manager"))
	c.worker = c.join("w1", "worker")
	c.awaitHealthy()
	return c
}

// join adds a node of the released version.
func (c *cluster) join(name, role string) *node {
	n, token := c.newNode(name), c.swarmctl("cluster", "join-token", "-q", role)
	c.start(n, c.released, "--join-addr", c.managers[0].addr, "--join-token", token)
	return n
}

// updateSwarm changes the swarm's settings.
func (c *cluster) updateSwarm(change func(*api.ClusterSpec)) {
	ctx, control := c.context(), c.managers[0].Control
	swarm := must(control.ListClusters(ctx, &api.ListClustersRequest{}))(c.t).Clusters[0]
	change(swarm.Spec)
	must(control.UpdateCluster(ctx, &api.UpdateClusterRequest{
		ClusterId: swarm.Id, ClusterVersion: swarm.Meta.Version, Spec: swarm.Spec,
	}))(c.t)
}

// tolerateSlowNodes keeps a node from being marked down just because the test machine is slow.
func (c *cluster) tolerateSlowNodes() {
	c.updateSwarm(func(spec *api.ClusterSpec) { spec.Dispatcher.HeartbeatPeriod = durationpb.New(timeout) })
}

// newNode prepares a node and starts its CSI plugin.
func (c *cluster) newNode(name string) *node {
	t := c.t
	n := &node{name: name, addr: testhost.Addr(t), metrics: testhost.Addr(t), socket: filepath.Join(c.dir, name+".sock")}
	conn := must(client.DialSocket(n.socket, client.Retry(), grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1, MaxDelay: 50 * time.Millisecond},
		MinConnectTimeout: timeout,
	})))(t)
	n.Clients, n.insight = client.New(conn), skep.NewInsightClient(conn)
	t.Cleanup(func() {
		conn.Close()
		if t.Failed() {
			log, _ := os.ReadFile(filepath.Join(c.dir, name+".log"))
			t.Logf("log of %s:\n%s", name, log[max(0, len(log)-3000):])
		}
	})
	plugins := filepath.Join(c.dir, name+"-plugins")
	if err := os.Mkdir(plugins, 0o700); err != nil {
		t.Fatal(err)
	}
	c.spawn(n, filepath.Join(c.current, "csi-dir"), "--socket", filepath.Join(plugins, "dir.sock"), "--data", "volumes", "--node", name, "--shared")
	return n
}

// spawn starts a process that logs to n's log and is killed when the test finishes.
func (c *cluster) spawn(n *node, program string, args ...string) *exec.Cmd {
	log := must(os.OpenFile(filepath.Join(c.dir, n.name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))(c.t)
	defer log.Close()
	cmd := exec.CommandContext(c.t.Context(), program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.dir, log, log
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { cmd.Wait() })
	return cmd
}

// start launches a node and waits until it is running.
func (c *cluster) start(n *node, bin string, flags ...string) {
	c.launch(n, bin, flags...)
	c.awaitState(n, skep.StatusResponse_RUNNING)
}

// launch runs the swarmd in bin. A restarted manager must come up locked, and is unlocked.
func (c *cluster) launch(n *node, bin string, flags ...string) {
	locked := n.process != nil && slices.Contains(c.managers, n)
	flags = append(flags, n.flags...)
	n.process = c.spawn(n, filepath.Join(bin, "swarmd"), append(flags, "--hostname", n.name, "--state-dir", n.name, "--gossip", "off",
		"--plugin-dir", n.name+"-plugins", "--listen-control-api", n.socket, "--listen-remote-api", n.addr, "--listen-metrics", n.metrics)...)
	if locked {
		c.awaitState(n, skep.StatusResponse_LOCKED)
		must(n.Local.Unlock(c.context(), &skep.UnlockRequest{UnlockKey: c.unlockKey}))(c.t)
	}
}

func (c *cluster) stop(n *node) {
	n.process.Process.Signal(syscall.SIGTERM)
	if err := n.process.Wait(); err != nil {
		c.t.Fatalf("%s did not exit cleanly: %v", n.name, err)
	}
}

// swarmctl runs the CLI against the first manager.
func (c *cluster) swarmctl(args ...string) string {
	c.t.Helper()
	return c.swarmctlWithInput("", args...)
}

func (c *cluster) swarmctlWithInput(input string, args ...string) string {
	c.t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(c.context(), filepath.Join(c.cli, "swarmctl"), append([]string{"-s", c.managers[0].socket}, args...)...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		tasks, _ := exec.CommandContext(c.context(), cmd.Path, "-s", c.managers[0].socket, "task", "ls", "--all").CombinedOutput()
		c.t.Fatalf("swarmctl %q: %v\n%s\n%s", args, err, &stderr, tasks)
	}
	return strings.TrimSpace(string(out))
}

func (c *cluster) context() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	c.t.Cleanup(cancel)
	return ctx
}

// eventually polls check until it succeeds.
func (c *cluster) eventually(check func(context.Context) error) {
	c.t.Helper()
	ctx := c.context()
	for err := check(ctx); err != nil; err = check(ctx) {
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			c.t.Fatal(err)
		}
	}
}

func (c *cluster) awaitState(n *node, want skep.StatusResponse_State) {
	c.t.Helper()
	c.eventually(func(ctx context.Context) error {
		status, err := n.Local.Status(ctx, &skep.StatusRequest{})
		if err == nil && status.State != want {
			return fmt.Errorf("%s: got status %v, want %v", n.name, status, want)
		}
		return err
	})
}

// awaitHealthy waits until every node is ready and the swarm can lose a manager.
func (c *cluster) awaitHealthy() (health *skep.ClusterHealthResponse) {
	c.t.Helper()
	c.eventually(func(ctx context.Context) (err error) {
		if health, err = c.managers[0].insight.ClusterHealth(ctx, &skep.ClusterHealthRequest{}); err != nil {
			return err
		}
		if health.CanLose != 1 {
			return fmt.Errorf("swarm is not healthy: %v", health)
		}
		nodes, err := c.managers[0].Control.ListNodes(ctx, &api.ListNodesRequest{})
		for _, n := range nodes.GetNodes() {
			if n.GetStatus().GetState() != api.NodeStatus_READY {
				return fmt.Errorf("%s is not ready: %v", n.GetDescription().GetHostname(), n.GetStatus())
			}
		}
		return err
	})
	return health
}
