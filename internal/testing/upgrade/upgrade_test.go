//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"skep/api"
	"skep/internal/state"
	"skep/internal/sys/version"
	"skep/store"
)

const (
	snapshotInterval = 50
	// writesPerPhase spans at least two divergence checks.
	writesPerPhase = 600
	// tasks is the number that populate starts: four global, one with a volume and one job.
	tasks = 6
)

func TestRollingUpgrade(t *testing.T) {
	fromEach(t, upgradeUnderWrites, latestRelease)
}

func upgradeUnderWrites(t *testing.T, release string) {
	c := newCluster(t, release)
	extension := c.populate()
	c.awaitStarts(tasks)
	m1, m2, m3 := c.managers[0], c.managers[1], c.managers[2]
	before := c.objects(m1, extension)
	writes := startWriters(c)
	writes.await(writesPerPhase)

	for _, step := range []struct {
		name string
		node *node
		bin  string
	}{
		{"upgrade a follower of a released leader", m2, c.current},
		{"roll it back", m2, c.released},
		{"upgrade it again", m2, c.current},
		{"upgrade the second manager", m3, c.current},
		{"restart the released manager under an upgraded leader", m1, c.released},
		{"upgrade the last manager", m1, c.current},
		{"upgrade the worker", c.worker, c.current},
	} {
		t.Log(step.name)
		c.stop(step.node)
		writes.await(snapshotInterval)
		if step.node == c.worker {
			c.start(step.node, step.bin)
		} else {
			c.startFromSnapshot(step.node, step.bin)
		}
		writes.await(writesPerPhase)
		c.awaitHealthy()
		for _, m := range c.managers {
			writes.verify(m)
			compare(t, m, before, c.objects(m, extension))
		}
		c.awaitStarts(tasks)
	}
	t.Logf("%d objects and %d acknowledged writes survived", len(before), len(writes.acknowledged()))

	for _, m := range c.awaitHealthy().Managers {
		if !strings.HasPrefix(m.Version, version.Number) {
			t.Errorf("%s reports version %q, want %s", m.Hostname, m.Version, version.Number)
		}
	}
	// The upgraded agents can read the logs of adopted tasks, and replace them. The replacements
	// show that the secret's data, which the API never returns, is intact.
	if logs := c.swarmctl("service", "logs", "everywhere"); strings.Count(logs, "password setting") != 4 {
		t.Errorf("want a log line from each of 4 tasks, got:\n%s", logs)
	}
	c.swarmctl("service", "update", "everywhere", "--force", "--update-parallelism", "0")
	c.awaitStarts(tasks + 4)
	c.swarmctl("service", "rm", "everywhere", "stateful", "job", "pending")
	c.eventually(func(ctx context.Context) error {
		left, err := m1.Control.ListTasks(ctx, &api.ListTasksRequest{})
		if n := len(left.GetTasks()); n > 0 {
			return fmt.Errorf("%d tasks were not removed", n)
		}
		return err
	})
}

// populate creates an object of every kind. It returns the extension's ID, because extensions
// cannot be listed.
func (c *cluster) populate() (extensionID string) {
	t, ctx, control := c.t, c.context(), c.managers[0].Control
	named := func(name string) *api.Annotations {
		return &api.Annotations{Name: name, Labels: map[string]string{"a": "1", "b": "2"}}
	}
	// Keep the log short, so that a restarted manager catches up from the other version's snapshot.
	c.updateSwarm(func(spec *api.ClusterSpec) {
		spec.Raft.SnapshotInterval, spec.Raft.LogEntriesForSlowFollowers = snapshotInterval, 10
	})
	c.tolerateSlowNodes()

	must(control.CreateSecret(ctx, &api.CreateSecretRequest{Spec: &api.SecretSpec{Annotations: named("secret"), Data: []byte("password")}}))(t)
	must(control.CreateConfig(ctx, &api.CreateConfigRequest{Spec: &api.ConfigSpec{Annotations: named("config"), Data: []byte("setting")}}))(t)
	must(control.CreateNetwork(ctx, &api.CreateNetworkRequest{Spec: &api.NetworkSpec{Annotations: named("network")}}))(t)
	extension := must(control.CreateExtension(ctx, &api.CreateExtensionRequest{Annotations: named("widget")}))(t).Extension
	must(control.CreateResource(ctx, &api.CreateResourceRequest{Annotations: named("resource"), Kind: "widget", Payload: must(anypb.New(named("payload")))(t)}))(t)
	c.swarmctl("volume", "create", "volume", "--driver", "dir")
	c.swarmctl("service", "create", "pending", "--detach", "--image", "localhost:1/none", "--network", "network", "--publish", "8080:80")

	// Each task records its start. Long-running ones exit when the test's directory is removed.
	const (
		record = `echo $(cat "$SKEP_SECRETS_DIR/secret") $(cat "$SKEP_CONFIGS_DIR/config") | tee -a "${TEST_DIR:?}/starts"`
		linger = `; while [ -d "$TEST_DIR" ]; do sleep 1; done`
	)
	create := func(name, flag, script string) {
		c.swarmctl("service", "create", name, flag, "--secret", "secret", "--config", "config", "--env", "TEST_DIR="+c.dir, "--process", "sh", "--", "-c", script)
	}
	create("job", "--mode=replicated-job", record)
	create("everywhere", "--mode=global", record+linger)
	create("stateful", "--cluster-volume=volume", record+linger)
	return extension.Id
}

// awaitStarts waits until exactly n tasks have ever started, each with the right secret and config.
func (c *cluster) awaitStarts(n int) {
	c.t.Helper()
	c.eventually(func(context.Context) error {
		starts, err := os.ReadFile(filepath.Join(c.dir, "starts"))
		if err == nil && string(starts) != strings.Repeat("password setting\n", n) {
			return fmt.Errorf("want %d task starts, got:\n%s", n, starts)
		}
		return err
	})
}

// objects returns m's copy of everything that an upgrade must not change, by ID. It also checks
// that the process of each running task exists.
func (c *cluster) objects(m *node, extensionID string) map[string]proto.Message {
	t, ctx, all := c.t, c.context(), map[string]proto.Message{}
	index(all, must(m.Control.ListClusters(ctx, &api.ListClustersRequest{}))(t).Clusters...)
	index(all, must(m.Control.ListServices(ctx, &api.ListServicesRequest{}))(t).Services...)
	index(all, must(m.Control.ListNetworks(ctx, &api.ListNetworksRequest{}))(t).Networks...)
	index(all, must(m.Control.ListSecrets(ctx, &api.ListSecretsRequest{}))(t).Secrets...)
	index(all, must(m.Control.ListConfigs(ctx, &api.ListConfigsRequest{Filters: &api.ListConfigsRequest_Filters{Names: []string{"config"}}}))(t).Configs...)
	index(all, must(m.Control.ListVolumes(ctx, &api.ListVolumesRequest{}))(t).Volumes...)
	index(all, must(m.Control.ListResources(ctx, &api.ListResourcesRequest{}))(t).Resources...)
	index(all, must(m.Control.GetExtension(ctx, &api.GetExtensionRequest{ExtensionId: extensionID}))(t).Extension)
	for _, n := range must(m.Control.ListNodes(ctx, &api.ListNodesRequest{}))(t).Nodes {
		index(all, &api.Node{Id: n.Id, Spec: n.Spec, Role: n.Role, ManagerStatus: &api.ManagerStatus{RaftId: n.GetManagerStatus().GetRaftId()}})
	}
	for _, task := range must(m.Control.ListTasks(ctx, &api.ListTasksRequest{}))(t).Tasks {
		// Status messages and their timestamps may change; the state and the PID may not.
		task.Meta, task.Status = nil, &api.TaskStatus{State: task.Status.State, RuntimeStatus: task.Status.RuntimeStatus}
		index(all, task)
		if pid := int(task.Status.GetContainer().GetPid()); task.Status.State == api.TaskState_RUNNING && (pid == 0 || syscall.Kill(pid, 0) != nil) {
			t.Fatalf("process %d of running task %s does not exist", pid, task.Id)
		}
	}
	return all
}

func index[T store.Object](byID map[string]proto.Message, objects ...T) {
	for _, o := range objects {
		byID[o.GetId()] = o
	}
}

func compare(t *testing.T, m *node, before, after map[string]proto.Message) {
	t.Helper()
	for id, want := range before {
		if !proto.Equal(after[id], want) {
			t.Fatalf("%T changed on %s:\n got %v\nwant %v", want, m.name, after[id], want)
		}
	}
	for id, got := range after {
		if before[id] == nil && id != state.ReleaseKind {
			t.Fatalf("unexpected %T on %s: %v", got, m.name, got)
		}
	}
}
