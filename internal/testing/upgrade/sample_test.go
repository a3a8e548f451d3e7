//go:build upgrade

package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/internal/testing/samples"
)

// TestMakeSample has the release with the commit $SKEP_SAMPLE write its archive in internal/testing/samples/testdata.
// Without that variable, it only checks that a sample can be made.
func TestMakeSample(t *testing.T) {
	fromEach(t, makeSample, cmp.Or(os.Getenv("SKEP_SAMPLE"), latestRelease))
}

// A sampler is a swarm of release 0.minor.0 with one manager, whose files become a sample.
type sampler struct {
	*cluster
	minor int
}

func makeSample(t *testing.T, release string) {
	c := emptyCluster(t, release)
	s := sampler{cluster: c, minor: minorVersion(t, c.released)}
	archive := filepath.Join(c.dir, "sample.tar.gz")
	if os.Getenv("SKEP_SAMPLE") != "" {
		archive = must(filepath.Abs(fmt.Sprintf("../samples/testdata/0.%d.0.tar.gz", s.minor)))(t)
	}
	if _, err := os.Stat(archive); err == nil {
		t.Fatalf("%s exists, and a sample must never be made again", archive)
	}
	s.run("mkdir", "sample") // the content of the archive

	manager := s.startManager()
	s.awaitRegistration(manager.name) // until then, the new leader still updates the cluster object
	extension := s.populate()
	s.awaitStarts(3) // the job, the global service and the one with a volume
	s.addWorkers()
	s.storeOwnResources()
	s.takeSnapshot(manager)
	// The rest is only in the log.
	s.swarmctlWithInput("password", "secret", "create", "last", "-")
	s.swarmctl("service", "update", "pending", "--detach", "--label", "revision=2")
	s.backUpToRepository()
	s.backUpAndList(manager, extension)
	s.stop(manager)

	s.write("sample/time", time.Now().UTC().Format(time.RFC3339))
	s.run("mv", manager.name, "sample/state")
	// A task's directory describes a process of this machine.
	s.run("tar", "-czf", archive, "-C", "sample", "--sort=name", "--owner=0", "--group=0", "--numeric-owner",
		"--exclude=state/tasks", "--exclude=state/backup-cache", ".")
}

// minorVersion returns N for the programs of release 0.N.0. Those of the first release print no number.
func minorVersion(t *testing.T, bin string) int {
	version := must(exec.CommandContext(t.Context(), filepath.Join(bin, "swarmd"), "--version").Output())(t)
	var minor int
	if _, err := fmt.Sscanf(string(version), "swarmd version 0.%d.", &minor); err != nil {
		return 1
	}
	return minor
}

func (s sampler) run(program string, args ...string) {
	s.t.Helper()
	cmd := exec.CommandContext(s.context(), program, args...)
	cmd.Dir = s.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}

// write creates a file in the test's directory, and returns its path.
func (c *cluster) write(name, content string) string {
	path := filepath.Join(c.dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		c.t.Fatal(err)
	}
	return path
}

// startManager turns autolock on for every second release.
func (s sampler) startManager() *node {
	m := s.newNode("m1")
	s.managers = []*node{m}
	if s.minor%2 == 1 {
		s.start(m, s.released)
		return m
	}
	s.start(m, s.released, "--autolock")
	s.write("sample/unlock.key", s.swarmctl("cluster", "unlock-key", "-q"))
	return m
}

// addWorkers leaves a drained worker, and the record of one that has been removed.
func (s sampler) addWorkers() {
	for _, name := range []string{"drained", "removed"} {
		n := s.newNode(name)
		token := s.swarmctl("cluster", "join-token", "-q", "worker")
		s.start(n, s.released, "--join-addr", s.managers[0].addr, "--join-token", token, "--executor", "none")
		s.awaitRegistration(name)
		s.swarmctl("node", "drain", name)
		s.stop(n)
	}
	s.swarmctl("node", "rm", "--force", "removed")
}

func (s sampler) awaitRegistration(hostname string) {
	s.eventually(func(ctx context.Context) error {
		found, err := s.managers[0].Control.ListNodes(ctx, &api.ListNodesRequest{Filters: &api.ListNodesRequest_Filters{Names: []string{hostname}}})
		if err != nil {
			return err
		}
		if len(found.Nodes) == 0 {
			return fmt.Errorf("%s has not registered", hostname)
		}
		return nil
	})
}

// storeOwnResources stores what the release has added to SwarmKit, as far as that needs no Docker Engine.
func (s sampler) storeOwnResources() {
	if s.minor < 2 {
		return
	}
	s.swarmctl("ui", "token", "--name", "screen")
	const stack = `
services:
  web:
    image: localhost:1/web:%d
    environment: {GREETING: hello}
    volumes: ["scratch:/scratch", "data:/data"]
    configs: [settings]
    deploy: {replicas: 0, resources: {limits: {memory: 64M}}}
configs:
  settings: {file: ./settings}
volumes:
  data:
  scratch: {driver_opts: {type: tmpfs, device: tmpfs}}`
	s.write("settings", "plain")
	for revision := range 2 {
		s.swarmctl("stack", "deploy", "--resolve-image", "never", "-c", s.write("stack.yml", fmt.Sprintf(stack, revision)), "site")
	}
	if s.minor < 3 {
		return
	}
	s.createOwnResources()
	s.swarmctl("service", "create", "yearly", "--mode=replicated-job", "--label", "skep.schedule=0 0 1 7 *", "--process", "true")
	s.swarmctl("job", "run", "yearly")
	if s.minor < 13 {
		return
	}
	s.swarmctl("cluster", "update", "--encryption=true")
	s.storeAutoUpdates()
}

// storeAutoUpdates deploys a stack that follows a tag, and waits for the leader's record of it.
func (s sampler) storeAutoUpdates() {
	const stack = `
services:
  web:
    image: 127.0.0.1:1/web:1
    deploy:
      replicas: 0
      labels: {skep.auto-update: weekly, skep.auto-update.timezone: Europe/Berlin, skep.auto-update.min-age: 2d}`
	s.swarmctlWithInput(stack, "stack", "deploy", "--resolve-image", "never", "-c", "-", "followed")
	s.eventually(func(ctx context.Context) error {
		_, err := s.managers[0].Control.GetResource(ctx, &api.GetResourceRequest{ResourceId: state.AutoUpdatesID("followed")})
		return err
	})
}

// takeSnapshot waits for a snapshot, and prevents later ones.
func (s sampler) takeSnapshot(m *node) {
	s.updateSwarm(func(spec *api.ClusterSpec) { spec.Raft.SnapshotInterval = 10 })
	s.eventually(func(context.Context) error {
		s.updateSwarm(func(*api.ClusterSpec) {}) // only a new entry starts a snapshot
		if len(must(filepath.Glob(filepath.Join(s.dir, m.name, "raft/snapshots/*.snap")))(s.t)) == 0 {
			return errors.New("the manager has written no snapshot")
		}
		return nil
	})
	s.updateSwarm(func(spec *api.ClusterSpec) { spec.Raft.SnapshotInterval = 10_000 })
}

// backUpToRepository keeps the repository only of the first release that has one.
func (s sampler) backUpToRepository() {
	if s.minor < 4 {
		return
	}
	s.swarmctl("backup", "init", filepath.Join(s.dir, "repository"), "--key-out", filepath.Join(s.dir, "recovery.env"))
	s.swarmctl("backup", "run")
	if s.minor == 4 {
		s.run("cp", "-r", "repository", "recovery.env", "sample")
	}
}

// backUpAndList saves a backup file and the list of objects. It repeats that until no object has changed meanwhile,
// except for the audit log, which records the backup itself.
func (s sampler) backUpAndList(m *node, extensionID string) {
	list := func(ctx context.Context) *api.StoreSnapshot {
		return must(samples.List(ctx, m.Control, extensionID))(s.t)
	}
	s.eventually(func(ctx context.Context) error {
		before := list(ctx)
		if s.minor >= 2 {
			s.run("rm", "-f", "sample/swarm.backup")
			s.write("sample/backup.key", s.swarmctl("cluster", "backup", filepath.Join(s.dir, "sample/swarm.backup")))
		}
		after := list(ctx)
		s.write("sample/objects.txtpb", string(must(prototext.MarshalOptions{Multiline: true}.Marshal(after))(s.t)))
		if !proto.Equal(withoutAudit(before), withoutAudit(after)) {
			return errors.New("the objects keep changing")
		}
		return nil
	})
}

func withoutAudit(list *api.StoreSnapshot) *api.StoreSnapshot {
	list.Resources = slices.DeleteFunc(list.Resources, func(r *api.Resource) bool { return strings.HasPrefix(r.Kind, state.AuditKind) })
	return list
}
