package csi

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/agent/exec"
	"skep/api"
	"skep/model"
	"skep/plugin"
	"skep/plugin/plugintest"
)

// machine holds the node state that survives agent restarts.
type machine struct {
	*testing.T
	drivers, dir string
	arrived      chan struct{}
	described    chan struct{}

	mu   sync.Mutex
	used map[string]bool
}

func newMachine(t *testing.T) *machine {
	return &machine{T: t, drivers: t.TempDir(), dir: t.TempDir(), used: map[string]bool{}, arrived: make(chan struct{}, 100), described: make(chan struct{}, 100)}
}

// agent returns the volumes of a newly started agent. Call end to stop it.
func (m *machine) agent() (v *Volumes, end func()) {
	ctx, cancel := context.WithCancel(m.Context())
	var running sync.WaitGroup
	end = func() { cancel(); running.Wait() }
	m.Cleanup(end)
	return New(Config{
		Drivers: plugin.Dir(m.drivers), Dir: m.dir,
		Secret:    func(id string) (*api.Secret, error) { return &api.Secret{Id: id}, nil },
		InUse:     func(id string) bool { m.mu.Lock(); defer m.mu.Unlock(); return m.used[id] },
		Arrived:   func() { m.arrived <- struct{}{} },
		Described: func() { m.described <- struct{}{} },
		Spawn:     func(f func(context.Context)) { running.Go(func() { f(ctx) }) },
		Log:       slog.New(slog.DiscardHandler),
	}), end
}

func (m *machine) use(id string, used bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.used[id] = used
}

func change(id, driver string, action api.AssignmentChange_AssignmentAction) []*api.AssignmentChange {
	return []*api.AssignmentChange{{Action: action, Assignment: &api.Assignment{Item: &api.Assignment_Volume{
		Volume: &api.VolumeAssignment{Id: id, VolumeId: "x" + id, Driver: &api.Driver{Name: driver}}}}}}
}

// awaitMounted waits until a volume is mounted and returns its path.
func (m *machine) awaitMounted(v *Volumes, id string) string {
	m.Helper()
	for {
		path, err := v.Path(id)
		if err == nil {
			return path
		}
		if !exec.IsTemporary(err) {
			m.Fatalf("a volume that is on its way: %v", err)
		}
		<-m.arrived
	}
}

func TestMountAndUnmount(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	driver := plugintest.Start(t, m.drivers, "dir", "here")
	v, _ := m.agent()
	v.Assign(change("a", "dir", api.AssignmentChange_UPDATE))
	path := m.awaitMounted(v, "a")
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		t.Fatalf("nothing is at %s: %v", path, err)
	}

	// An unassigned volume stays mounted while a task uses it, but is unavailable to new tasks.
	m.use("a", true)
	v.Assign(change("a", "dir", api.AssignmentChange_REMOVE))
	if _, err := v.Path("a"); !exec.IsTemporary(err) {
		t.Errorf("unassigned volume is still available: %v", err)
	}
	v.Ended()
	if slices.Contains(driver.Calls(), "NodeUnpublishVolume") {
		t.Error("the volume was unmounted while in use")
	}
	m.use("a", false)
	v.Ended()
	<-v.UnmountedReady()
	if ids := v.TakeUnmounted(); !slices.Equal(ids, []string{"a"}) {
		t.Errorf("given up: %v", ids)
	}
	if left, err := os.ReadDir(m.dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
	want := []string{"NodeStageVolume", "NodePublishVolume", "NodeUnpublishVolume", "NodeUnstageVolume"}
	if got := driver.Calls(); !slices.Equal(got, want) {
		t.Errorf("the driver was asked for %q, want %q", got, want)
	}
}

func TestUnmountAfterRestart(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	plugintest.Start(t, m.drivers, "dir", "here")
	v, end := m.agent()
	v.Assign(append(change("a", "dir", api.AssignmentChange_UPDATE), change("b", "dir", api.AssignmentChange_UPDATE)...))
	m.awaitMounted(v, "a")
	kept := m.awaitMounted(v, "b")
	end()

	// Volume a is no longer in the assignments.
	v, _ = m.agent()
	v.Replace(change("b", "dir", api.AssignmentChange_UPDATE), map[string]bool{"b": true})
	if path := m.awaitMounted(v, "b"); path != kept {
		t.Errorf("the retained volume moved from %s to %s", kept, path)
	}
	if err := v.Leave(t.Context()); err != nil {
		t.Error(err)
	}
	if left, err := os.ReadDir(m.dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
	if ids := v.TakeUnmounted(); len(ids) > 0 {
		t.Errorf("unexpected unpublish report for %v", ids)
	}
}

// During a partition the managers may detach a volume from the node and reattach it for another
// task.
func TestStaleVolumeIsRemounted(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	driver := plugintest.Start(t, m.drivers, "dir", "here")
	v, _ := m.agent()
	both := append(change("kept", "dir", api.AssignmentChange_UPDATE), change("away", "dir", api.AssignmentChange_UPDATE)...)
	v.Assign(both)
	m.awaitMounted(v, "kept")
	m.awaitMounted(v, "away")
	m.use("kept", true)
	m.use("away", true)
	before := len(driver.Calls())

	v.Replace(both, map[string]bool{"kept": true})
	m.awaitMounted(v, "kept")
	if _, err := v.Path("away"); !exec.IsTemporary(err) {
		t.Errorf("possibly stale volume is available: %v", err)
	}
	m.use("away", false) // its old task has stopped
	v.Ended()
	m.awaitMounted(v, "away")
	want := []string{"NodeUnpublishVolume", "NodeUnstageVolume", "NodeStageVolume", "NodePublishVolume"}
	if got := driver.Calls()[before:]; !slices.Equal(got, want) {
		t.Errorf("the driver was asked for %q, want %q", got, want)
	}
	if ids := v.TakeUnmounted(); len(ids) > 0 {
		t.Errorf("%v was reported as unpublished", ids)
	}
}

// A volume that is reassigned during its unmount must not be reported as unpublished.
func TestReassignedVolumeIsNotReported(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	plugintest.Start(t, m.drivers, "dir", "here")
	v, _ := m.agent()
	v.Assign(change("a", "dir", api.AssignmentChange_UPDATE))
	m.awaitMounted(v, "a")
	m.use("a", true)
	v.Assign(change("a", "dir", api.AssignmentChange_REMOVE))
	v.Assign(change("a", "dir", api.AssignmentChange_UPDATE))
	m.use("a", false)
	v.Ended()
	m.awaitMounted(v, "a")
	if ids := v.TakeUnmounted(); len(ids) > 0 {
		t.Errorf("given up: %v", ids)
	}
}

func TestAssignmentsIgnoredAfterLeave(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	v, _ := m.agent()
	if err := v.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	v.Assign(change("a", "dir", api.AssignmentChange_UPDATE))
	v.Replace(change("b", "dir", api.AssignmentChange_UPDATE), nil)
	if v.Digest(new(model.AssignmentHasher)) != (model.AssignmentDigest{}) {
		t.Error("volumes were accepted after leaving")
	}
}

func TestRemoveVolumeWithMissingDriver(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	v, _ := m.agent()
	v.Assign(change("a", "gone", api.AssignmentChange_UPDATE))
	v.Assign(change("a", "gone", api.AssignmentChange_REMOVE))
	<-v.UnmountedReady()
	if err := v.Leave(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestVolumeDataIsNeverDeleted(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	driver := plugintest.Start(t, m.drivers, "dir", "here")
	v, _ := m.agent()
	v.Assign(change("a", "dir", api.AssignmentChange_UPDATE))
	file := filepath.Join(m.awaitMounted(v, "a"), "dear")
	if err := os.WriteFile(file, []byte("data"), 0o600); err != nil {
		t.Fatal(err)
	}
	// This driver reports success without unmounting.
	asked := make(chan struct{}, 100)
	driver.Fault("NodeUnstageVolume", func(context.Context) error { asked <- struct{}{}; return nil })
	v.Assign(change("a", "dir", api.AssignmentChange_REMOVE))
	<-asked
	<-asked // the retry
	if data, err := os.ReadFile(file); err != nil || string(data) != "data" {
		t.Errorf("the file holds %q, %v", data, err)
	}
	if ids := v.TakeUnmounted(); len(ids) > 0 {
		t.Errorf("%v is still mounted but was reported as unpublished", ids)
	}
}

// The state directory is private, but an agent that runs as root may run tasks as other users.
func TestVolumesAccessibleToOtherUsers(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	node := filepath.Join(t.TempDir(), "node")
	if err := os.Mkdir(node, 0o700); err != nil {
		t.Fatal(err)
	}
	m.dir = filepath.Join(node, "volumes")
	plugintest.Start(t, m.drivers, "dir", "here")
	v, _ := m.agent()
	v.Assign(change("a", "dir", api.AssignmentChange_UPDATE))
	m.awaitMounted(v, "a")
	want := os.FileMode(0o700)
	if os.Geteuid() == 0 {
		want = 0o711
	}
	if info, err := os.Stat(node); err != nil || info.Mode().Perm() != want {
		t.Errorf("the node's directory has mode %v, want %v; %v", info.Mode().Perm(), want, err)
	}
}

func TestHungDriverBlocksOnlyItsVolumes(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	hangs := plugintest.Start(t, m.drivers, "hangs", "here")
	asked, goOn := make(chan struct{}, 1), make(chan struct{})
	hangs.Fault("NodeStageVolume", func(ctx context.Context) error { asked <- struct{}{}; return plugintest.Hang(ctx) })
	hangs.Fault("NodeGetInfo", func(context.Context) error { <-goOn; return nil })
	plugintest.Start(t, m.drivers, "dir", "here")
	v, _ := m.agent()

	// The node description omits the driver until it responds.
	if infos := v.Describe(t.Context()); len(infos) != 1 || infos[0].GetPluginName() != "dir" || infos[0].GetNodeId() != "here" {
		t.Errorf("described as %v", infos)
	}
	<-m.described
	close(goOn)
	<-m.described
	if infos := v.Describe(t.Context()); len(infos) != 2 {
		t.Errorf("described as %v", infos)
	}

	v.Assign(append(change("a", "hangs", api.AssignmentChange_UPDATE), change("b", "dir", api.AssignmentChange_UPDATE)...))
	<-asked
	m.awaitMounted(v, "b")
	if _, err := v.Path("a"); !exec.IsTemporary(err) {
		t.Errorf("unmounted volume is available: %v", err)
	}
}

func TestUnreadyDriverIsProbedAgain(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	late := plugintest.Start(t, m.drivers, "late", "here")
	late.Fault("NodeGetInfo", plugintest.Refuse("not ready"))
	v, _ := m.agent()
	if infos := v.Describe(t.Context()); len(infos) > 0 {
		t.Errorf("described as %v", infos)
	}
	late.Fault("NodeGetInfo", nil)
	v.drivers.probeUnknown([]string{"late"})
	<-m.described
	if infos := v.Describe(t.Context()); len(infos) != 1 {
		t.Errorf("described as %v", infos)
	}
}

// logLines receives one log record per write.
type logLines chan string

func (l logLines) Write(p []byte) (int, error) {
	select {
	case l <- string(p):
	default:
	}
	return len(p), nil
}

func TestRefusalIsRetriedSlowly(t *testing.T) {
	t.Parallel()
	for code, want := range map[codes.Code]string{codes.InvalidArgument: "after=10s", codes.Unavailable: "after=100ms"} {
		m := newMachine(t)
		plugintest.Start(t, m.drivers, "dir", "here").Fault("NodeStageVolume", func(context.Context) error { return status.Error(code, "no") })
		v, _ := m.agent()
		log := make(logLines, 1)
		v.cfg.Log = slog.New(slog.NewTextHandler(log, nil))
		v.Assign(change("a", "dir", api.AssignmentChange_UPDATE))
		if got := <-log; !strings.Contains(got, want) {
			t.Errorf("%v: logged %q, want %q", code, got, want)
		}
	}
}
