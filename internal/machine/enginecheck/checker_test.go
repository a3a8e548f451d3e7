package enginecheck

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/api/types/volume"

	"skep/agent"
	"skep/api"
	"skep/internal/engine/localengine"
	"skep/internal/machine/enginestop"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestOnlyALastingFailureIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c Checker
		engine := new(localengine.Engine)
		examine := func(version, mountpoint string, wantReported bool) {
			t.Helper()
			c.Examine(t.Context(), engine, &localengine.Listing{
				Info:    system.Info{ServerVersion: version},
				Volumes: []volume.Volume{{Name: "v", Driver: "local", Mountpoint: mountpoint}},
			})
			got := strings.Join(engine.Assumptions.Unmet(), "; ")
			if wantReported && !strings.Contains(got, "anonymous volumes") || !wantReported && got != "" {
				t.Errorf("Docker %s with %s: got %q, want a report: %t", version, mountpoint, got, wantReported)
			}
		}
		examine("1", "/docker/volumes/v/_data", false)
		time.Sleep(interval)

		examine("2", "/docker/v", false)
		examine("2", "/docker/v", false) // too soon
		time.Sleep(interval)
		examine("2", "/docker/v", true)

		examine("1", "/docker/volumes/v/_data", false)
	})
}

// dataDir returns the data directory of an engine whose task "t" runs in the container "c".
func dataDir(t *testing.T, membership string) string {
	dir := t.TempDir()
	must(t, os.MkdirAll(filepath.Join(dir, "swarm", "worker"), 0o700))
	must(t, os.WriteFile(filepath.Join(dir, "swarm", "docker-state.json"), []byte(membership), 0o600))
	db, err := agent.OpenBolt(filepath.Join(dir, "swarm", "worker", "tasks.db"))
	must(t, err)
	task := &api.Task{Id: "t", Spec: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "web"}}}}
	status := &api.TaskStatus{
		State: api.TaskState_RUNNING, RuntimeStatus: &api.TaskStatus_Container{Container: &api.ContainerStatus{ContainerId: "c"}},
	}
	must(t, db.Write([]agent.Record{{ID: "t", Task: task, Status: status}}, nil))
	must(t, db.Close())
	return dir
}

func TestVerdicts(t *testing.T) {
	t.Parallel()
	known := dataDir(t, `{"LocalAddr":"","RemoteAddr":"m:2377","AdvertiseAddr":"","DataPathAddr":"","JoinInProgress":false}`)
	renamed, empty := dataDir(t, `{"local":"","remote":"m:2377"}`), t.TempDir()
	huge := dataDir(t, "")
	must(t, os.Truncate(enginestop.TasksFile(huge), 1<<30))
	task := container.Summary{ID: "c", Names: []string{"/web.1.t"}, Labels: map[string]string{localengine.TaskIDLabel: "t"}}
	unlabelled, other := container.Summary{ID: "c"}, container.Summary{ID: "of-compose"}
	healthy := func(status string) container.Summary {
		return container.Summary{State: container.StateRunning, Status: status, Health: &container.HealthSummary{Status: container.Healthy}}
	}
	listing := func(dir string, running ...container.Summary) *localengine.Listing {
		return &localengine.Listing{Info: system.Info{DockerRootDir: dir}, Running: slices.Clone(running)}
	}
	store := func(driver string, status ...[2]string) *localengine.Listing {
		return &localengine.Listing{Info: system.Info{Driver: driver, DriverStatus: status}}
	}
	for name, c := range map[string]struct {
		examine examination
		listing *localengine.Listing
		want    verdict
	}{
		"a known membership":         {membershipFile, listing(known), holds},
		"renamed fields":             {membershipFile, listing(renamed), fails},
		"no membership file":         {membershipFile, listing(empty), fails},
		"an invisible directory":     {membershipFile, listing(filepath.Join(empty, "elsewhere")), undecided},
		"no certificates":            {certificates, listing(empty), fails},
		"a known database":           {taskDatabase, listing(known, task), holds},
		"a huge database":            {taskDatabase, listing(huge, task), undecided},
		"no database":                {taskDatabase, listing(empty, task), fails},
		"no database and no task":    {taskDatabase, listing(empty, other), undecided},
		"a known name":               {taskNames, listing(known, task), holds},
		"a task without its label":   {taskNames, listing(known, unlabelled), fails},
		"only a Compose container":   {taskNames, listing(known, other), undecided},
		"a known status":             {healthStatus, listing(known, healthy("Up 1 second (healthy)")), holds},
		"another status":             {healthStatus, listing(known, healthy("Up 1 second, healthy")), fails},
		"the classic store":          {imageStore, store("overlay2"), holds},
		"containerd's store":         {imageStore, store("overlayfs", [2]string{"driver-type", "io.containerd.snapshotter.v1"}), holds},
		"containerd in another form": {imageStore, store("overlayfs"), fails},
	} {
		if got := c.examine(t.Context(), nil, c.listing); got != c.want {
			t.Errorf("%s: got the verdict %d, want %d", name, got, c.want)
		}
	}
}
