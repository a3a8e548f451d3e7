package localengine

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/internal/volumes/unnamed"
)

func TestComposeFoldersOutlastTheirContainers(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	c := container.Summary{Names: []string{"/shop-db-1"}, State: container.StateRunning, Labels: map[string]string{
		composeProjectLabel: "shop", composeServiceLabel: "db", composePathLabel: filepath.Join(root, "srv/shop"),
	}}
	for _, file := range []string{"srv/shop/data/rows", "srv/shop/empty/.gitkeep", "srv/beside/rows", "media/film"} {
		path := filepath.Join(root, file)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		for _, source := range []string{path, filepath.Dir(path)} {
			c.Mounts = append(c.Mounts, container.MountPoint{Type: mount.TypeBind, Source: source, RW: true})
		}
	}
	var stored []ComposeFolder
	saves := 0
	d := &Disk{EditFolders: func(edit func(*[]ComposeFolder) bool) error {
		if edit(&stored) {
			saves++
		}
		return nil
	}}
	expect := func(containers []container.Summary, want ...string) {
		t.Helper()
		var got []string
		for _, f := range d.composeFolders(t.Context(), containers, nil) {
			got = append(got, filepath.Base(f.Path)+":"+f.Writer)
		}
		if !slices.Equal(got, want) {
			t.Errorf("got the folders %q, want %q", got, want)
		}
	}
	expect([]container.Summary{c}, "beside:shop-db-1", "data:shop-db-1")
	c.State = container.StateExited
	expect([]container.Summary{c}, "beside:", "data:")
	expect(nil, "beside:", "data:")
	if saves != 1 {
		t.Errorf("saved the same folders %d times", saves)
	}
	if err := os.Rename(filepath.Join(root, "srv/shop/data"), filepath.Join(root, "old")); err != nil {
		t.Fatal(err)
	}
	expect(nil, "beside:")
}

func TestAnonymousVolumesOfComposeCountOnceTheyHaveData(t *testing.T) {
	t.Parallel()
	name := strings.Repeat("a", 64)
	dir := filepath.Join(t.TempDir(), name, "_data")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	write := func(file string, at time.Time) {
		path := filepath.Join(dir, file)
		if os.WriteFile(path, make([]byte, unnamed.SubstantialBytes), 0o600) != nil || os.Chtimes(path, at, at) != nil {
			t.Fatal("failed to write", path)
		}
	}
	c := container.Summary{
		Names: []string{"/shop-db-1"}, State: container.StateRunning, Created: time.Now().Add(time.Hour).Unix(),
		Labels: map[string]string{composeProjectLabel: "shop", composeServiceLabel: "db", composePathLabel: "/srv/shop"},
		Mounts: []container.MountPoint{{Type: mount.TypeVolume, Name: name, Destination: "/data", RW: true}},
	}
	var stored []ComposeFolder
	d := &Disk{EditFolders: func(edit func(*[]ComposeFolder) bool) error { edit(&stored); return nil }}
	expect := func(want string, containers ...container.Summary) {
		t.Helper()
		var got string
		for _, f := range d.composeFolders(t.Context(), containers, map[string]string{name: dir}) {
			got += f.Path + ":" + f.Writer
		}
		if got != want {
			t.Errorf("got the folders %q, want %q", got, want)
		}
	}
	write("of-image", time.Now().Add(-time.Hour))
	expect("", c)
	write("of-earlier-container", time.Now().Add(time.Minute))
	expect(dir+":shop-db-1", c)
	c.State = container.StateExited
	expect(dir+":", c)
	expect(dir + ":")
	c.Mounts = nil
	expect("", c)
}
