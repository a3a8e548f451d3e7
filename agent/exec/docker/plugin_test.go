package docker_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	osexec "os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"skep/agent/csi"
	"skep/agent/exec/exectest"
	"skep/api"
	"skep/internal/plugin"
	"skep/internal/plugin/secrets"
	"skep/model"
)

func run(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := osexec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
}

func (m *machine) dockerPlugin(t *testing.T, args ...string) {
	t.Helper()
	run(t, "docker", append([]string{"-H", m.config.Host, "plugin"}, args...)...)
}

// createPlugin installs testdata/plugin, disabled, and returns its name without a tag.
func (m *machine) createPlugin(t *testing.T, mode, types string) string {
	t.Helper()
	dir, name := t.TempDir(), "localhost:1/org/"+newID(mode)
	// The engine rejects two plugins with identical root file systems, hence the file name.
	run(t, "env", "CGO_ENABLED=0", "go", "build", "-o", filepath.Join(dir, "rootfs", mode), "./testdata/plugin")
	config := fmt.Sprintf(`{
		"entrypoint": ["/%s", %[1]q],
		"interface": {"socket": "test.sock", "types": [%s]},
		"linux": {"capabilities": ["CAP_SYS_ADMIN"]},
		"propagatedMount": "/data/published"
	}`, mode, types)
	if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	m.dockerPlugin(t, "create", name, dir)
	t.Cleanup(func() { m.dockerPlugin(t, "rm", "--force", name) })
	return name
}

func TestManagedSecretProvider(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	name := m.createPlugin(t, "secrets", `"docker.secretprovider/1.0"`)
	finder := plugin.Finder{Engine: m.config.Host}
	providers := secrets.NewWithFinder(finder)
	wantError := func(err error, text string) {
		t.Helper()
		if model.KindOf(err) != model.Precondition || !strings.Contains(err.Error(), text) {
			t.Errorf("got %v, want %q", err, text)
		}
	}
	wantError(providers.Check(t.Context(), name), "is disabled")
	m.dockerPlugin(t, "enable", name)
	wantError(providers.Check(t.Context(), name+":2"), "not found")
	_, err := finder.Driver(t.Context(), name)
	wantError(err, "not a csicontroller plugin")
	for _, driver := range []string{name, name + ":latest"} {
		got, err := providers.Secret(t.Context(), &api.Secret{Spec: &api.SecretSpec{Driver: &api.Driver{Name: driver}}}, m.task())
		if string(got.GetSpec().GetData()) != "hush" {
			t.Errorf("%s: got %v, %v", driver, got, err)
		}
	}
}

func TestManagedCSIDriver(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	name := m.createPlugin(t, "csi", `"docker.csicontroller/1.0", "docker.csinode/1.0"`)
	m.dockerPlugin(t, "enable", name)
	var group sync.WaitGroup
	defer group.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	driver, err := plugin.Finder{Engine: m.config.Host}.Driver(ctx, name)
	if err != nil {
		t.Fatal(err)
	}
	defer driver.Close()
	info, err := driver.Create(ctx, &api.VolumeSpec{Annotations: &api.Annotations{Name: "data"}}, nil)
	if err != nil {
		t.Fatal(err)
	}

	described, onDescribed := context.WithCancel(ctx)
	mounted, onMounted := context.WithCancel(ctx)
	volumes := csi.New(csi.Config{
		Engine: m.config.Host, Dir: filepath.Join(t.TempDir(), "volumes"), Arrived: onMounted, Described: onDescribed,
		InUse: func(string) bool { return false },
		Spawn: func(f func(context.Context)) { group.Go(func() { f(ctx) }) },
		Log:   slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	volumes.Describe(ctx)
	<-described.Done()
	if node := (&api.Node{Description: &api.NodeDescription{CsiInfo: volumes.Describe(ctx)}}); model.DriverOn(node, name) == nil {
		t.Fatalf("driver %s is missing from %v", name, node)
	}
	volumes.Assign([]*api.AssignmentChange{{Assignment: &api.Assignment{Item: &api.Assignment_Volume{
		Volume: &api.VolumeAssignment{Id: "v1", VolumeId: info.GetVolumeId(), Driver: &api.Driver{Name: name}},
	}}}})
	<-mounted.Done()
	path, err := volumes.Path("v1")
	if err != nil {
		t.Fatal(err)
	}

	task := m.task("show", "/data/id")
	task.GetSpec().GetContainer().Mounts = []*api.Mount{{Type: api.Mount_CLUSTER, Source: "data", Target: "/data"}}
	task.Volumes = []*api.VolumeAttachment{{Id: "v1", Source: "data", Target: "/data"}}
	if got := lines(t, start(t, m.open(t), task, exectest.Dependencies{Volumes: map[string]string{"v1": path}})); !strings.Contains(got, "id of data") {
		t.Errorf("the container does not see the plugin's mount: %s", got)
	}

	target, err := os.Readlink(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := volumes.Leave(ctx); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{filepath.Dir(path), filepath.Dir(target)} {
		if _, err := os.Lstat(dir); !os.IsNotExist(err) {
			t.Errorf("%s remains after unmounting: %v", dir, err)
		}
	}
}
