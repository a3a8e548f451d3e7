package plugin_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/model"
	"skep/plugin"
	"skep/plugin/plugintest"
)

func TestSocketLookup(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	plugintest.Start(t, dir, "nfs", "here")
	plugintest.Start(t, dir, "disks", "here")
	if err := os.WriteFile(filepath.Join(dir, "file.sock"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	// Drivers written for other orchestrators use csi.sock in a per-driver directory.
	if err := os.Symlink(filepath.Join(dir, "disks.sock"), filepath.Join(dir, "linked.sock")); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(filepath.Join(dir, "gone"), filepath.Join(dir, "dangling.sock")); err != nil {
		t.Fatal(err)
	}
	if names, err := plugin.Dir(dir).Names(); err != nil || !slices.Equal(names, []string{"disks", "linked", "nfs"}) {
		t.Errorf("there are %q, %v", names, err)
	}
	for _, none := range []string{"", filepath.Join(dir, "none")} {
		if names, err := plugin.Dir(none).Names(); err != nil || len(names) > 0 {
			t.Errorf("directory %q: got %q, %v", none, names, err)
		}
	}
	for name, want := range map[string]model.Kind{"gone": model.Precondition, "": model.Invalid, "../nfs": model.Invalid, ".nfs": model.Invalid} {
		if _, err := plugin.Dir(dir).Driver(name); model.KindOf(err) != want {
			t.Errorf("driver %q: %v", name, err)
		}
	}
}

func TestDriverResponseLimits(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	faulty := plugintest.Start(t, dir, "nfs", "here")
	driver, err := plugin.Dir(dir).Driver("nfs")
	if err != nil {
		t.Fatal(err)
	}
	defer driver.Close()
	create := func(ctx context.Context, name string) error {
		_, err := driver.Create(ctx, &api.VolumeSpec{Annotations: &api.Annotations{Name: name}}, nil)
		return err
	}
	if err := create(t.Context(), "babbler"); model.KindOf(err) != model.Unavailable || !strings.HasPrefix(err.Error(), "driver nfs, CreateVolume: ") {
		t.Errorf("a volume with 3 MiB of context: %v", err)
	}
	faulty.Fault("CreateVolume", plugintest.Refuse(strings.Repeat("bla\xff", 1<<10)))
	if err := create(t.Context(), "a"); err == nil || len(err.Error()) > 2<<10 {
		t.Errorf("an error of 4 KiB: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	faulty.Fault("CreateVolume", func(ctx context.Context) error { cancel(); return plugintest.Hang(ctx) })
	if err := create(ctx, "a"); err == nil {
		t.Error("a canceled call succeeded")
	}
}
