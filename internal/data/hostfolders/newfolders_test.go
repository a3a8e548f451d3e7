package hostfolders

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/sys/mounttable"
)

func TestProspectOfAMissingFolder(t *testing.T) {
	t.Parallel()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, folder := range []string{"used/x", "empty", "disk", "nas", "auto", "late/stale"} {
		if err := os.MkdirAll(filepath.Join(dir, folder), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for link, target := range map[string]string{"broken": "nowhere", "shortcut": "late/stale", "root": "/"} {
		if err := os.Symlink(target, filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	machine := disks{
		table: mounttable.Table{
			{Point: "/", Kind: "ext4"}, {Point: dir + "/disk", Kind: "ext4"},
			{Point: dir + "/nas", Kind: "nfs4"}, {Point: dir + "/auto", Kind: mounttable.Automount},
		},
		recorded: MountPoints{dir + "/late/app": dir + "/late", dir + "/used/x": "/"},
	}
	for path, want := range map[string]string{
		dir + "/used/a/b":   "LOCAL_FOLDER",
		dir + "/disk/a":     "LOCAL_FOLDER",
		dir + "/nas/a":      "OTHER",
		dir + "/empty/a/b":  "/empty is empty",
		dir + "/auto/a":     "/auto is not mounted",
		dir + "/late/new":   "/late is not mounted",
		dir + "/shortcut/a": "/late is not mounted",
		dir + "/broken":     "leads nowhere",
		dir + "/broken/a":   "leads nowhere",
		dir + "/root/skep0": "none of the folders above it exists",
		"/skep0/a":          "none of the folders above it exists",
		"relative":          "not absolute",
	} {
		got := machine.prospect(path)
		if !strings.Contains(got.Obstacle+got.Kind.String(), want) {
			t.Errorf("%s: got %v, want %q", path, got, want)
		}
	}
	for _, parent := range []string{"/mnt", "/media"} {
		want := "it would be on the root file system"
		if _, err := os.Stat(parent); err != nil {
			want = "none of the folders above it exists"
		}
		if got := machine.prospect(parent + "/skep0/a"); !strings.Contains(got.Obstacle, want) {
			t.Errorf("%s: got %v", parent, got)
		}
	}
}

func TestOneObstacleCreatesNoFolder(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "empty"), 0o700); err != nil {
		t.Fatal(err)
	}
	tracker := trackerInMemory()
	good := filepath.Join(dir, "shop/db")
	if err := tracker.CreateFolders(t.Context(), &skep.NodeCreateFolders{Paths: []string{good, filepath.Join(dir, "empty/db")}}); err == nil {
		t.Error("a folder was created in an empty one")
	}
	if _, err := os.Stat(good); err == nil {
		t.Error("a refused request has created a folder")
	}
	for range 2 {
		if err := tracker.CreateFolders(t.Context(), &skep.NodeCreateFolders{Paths: []string{good, good + "/inner"}}); err != nil {
			t.Fatal(err)
		}
	}
	if info, err := os.Stat(good + "/inner"); err != nil || !info.IsDir() {
		t.Errorf("got %v and %v", info, err)
	}
}

func trackerInMemory() *Tracker {
	var created []string
	return &Tracker{
		Log:             slog.New(slog.DiscardHandler),
		EditMountPoints: func(edit func(MountPoints) bool) error { edit(MountPoints{}); return nil },
		EditTemporary:   func(edit func(*[]string) bool) error { edit(&created); return nil },
	}
}

func TestWhichFoldersAreTemporary(t *testing.T) {
	t.Parallel()
	machine := disks{table: mounttable.Table{{Point: "/", Kind: "ext4"}, {Point: "/run", Kind: "tmpfs"}}}
	for folder, want := range map[string]bool{
		"/tmp/skep0/db": true, "/run/skep0": true,
		"/tmp": false, "/srv/skep0": false, "/run/media/me/disk": false, "/run/user/1000/pulse": false, "/run/skep0.sock": false,
	} {
		if got := machine.isTemporary(folder); got != want {
			t.Errorf("%s: got %v", folder, got)
		}
	}
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	machine.table = append(machine.table, mounttable.Table{{Point: dir, Kind: "ext4"}}...)
	if machine.isTemporary(dir + "/db") {
		t.Error("a folder on a disk of its own counts as temporary")
	}
}
