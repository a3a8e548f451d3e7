package composehistory

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/internal/data/anonymous"
	"skep/internal/engine/localengine"
)

func TestComposeFoldersOutlastTheirContainers(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	c := container.Summary{Names: []string{"/shop-db-1"}, State: container.StateRunning, Labels: map[string]string{
		localengine.ComposeProjectLabel: "shop", localengine.ComposeServiceLabel: "db", localengine.ComposePathLabel: filepath.Join(root, "srv/shop"),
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
	var stored []Folder
	saves := 0
	recorder := &Recorder{EditFolders: func(edit func(*[]Folder) bool) error {
		if edit(&stored) {
			saves++
		}
		return nil
	}, EditSmallVolumes: editOf(new([]Folder))}
	expect := func(containers []container.Summary, want ...string) {
		t.Helper()
		var got []string
		folders, _ := recorder.Folders(t.Context(), containers, nil)
		for _, f := range folders {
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
		if os.WriteFile(path, make([]byte, anonymous.SubstantialBytes), 0o600) != nil || os.Chtimes(path, at, at) != nil {
			t.Fatal("failed to write", path)
		}
	}
	c := container.Summary{
		Names: []string{"/shop-db-1"}, State: container.StateRunning, Created: time.Now().Add(time.Hour).Unix(),
		Labels: map[string]string{localengine.ComposeProjectLabel: "shop", localengine.ComposeServiceLabel: "db", localengine.ComposePathLabel: "/srv/shop"},
		Mounts: []container.MountPoint{{Type: mount.TypeVolume, Name: name, Destination: "/data", RW: true}},
	}
	recorder := &Recorder{EditFolders: editOf(new([]Folder)), EditSmallVolumes: editOf(new([]Folder))}
	expect := func(want string, containers ...container.Summary) {
		t.Helper()
		var got string
		folders, _ := recorder.Folders(t.Context(), containers, map[string]string{name: dir})
		for _, f := range folders {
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

func editOf(stored *[]Folder) func(func(*[]Folder) bool) error {
	return func(edit func(*[]Folder) bool) error { edit(stored); return nil }
}

func TestAnonymousVolumeThatIsWrittenOnlyAsItsContainerStops(t *testing.T) {
	t.Parallel()
	for size, afterwards := range map[int]string{0: "small, unwritten true", 90: "small, unwritten false", anonymous.SubstantialBytes: "substantial"} {
		name := strings.Repeat("a", 64)
		dir := filepath.Join(t.TempDir(), name, "_data")
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		var folders, volumes []Folder
		expect := func(want string, containers ...container.Summary) {
			t.Helper()
			recorder := &Recorder{EditFolders: editOf(&folders), EditSmallVolumes: editOf(&volumes)} // as after a restart of swarmd
			substantial, small := recorder.Folders(t.Context(), containers, map[string]string{name: dir})
			got := strings.Repeat("substantial", len(substantial))
			for _, v := range small {
				got += fmt.Sprint("small, unwritten ", v.Unwritten)
			}
			if got != want {
				t.Errorf("%d bytes: got %q, want %q", size, got, want)
			}
		}
		expect("small, unwritten true", container.Summary{
			Names: []string{"/shop-db-1"}, State: container.StateRunning,
			Labels: map[string]string{localengine.ComposeProjectLabel: "shop", localengine.ComposeServiceLabel: "db", localengine.ComposePathLabel: "/srv/shop"},
			Mounts: []container.MountPoint{{Type: mount.TypeVolume, Name: name, Destination: "/data", RW: true}},
		})
		if err := os.WriteFile(filepath.Join(dir, "dump.rdb"), make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
		expect(afterwards)
		expect(afterwards)
		if err := os.RemoveAll(filepath.Dir(dir)); err != nil {
			t.Fatal(err)
		}
		expect("")
	}
}
