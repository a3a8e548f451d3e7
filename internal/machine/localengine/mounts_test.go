package localengine

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"

	"skep/api/skep"
	"skep/internal/volumes/unnamed"
)

func TestOnlyWhatATaskWritesCountsAsItsData(t *testing.T) {
	t.Parallel()
	dir, created := t.TempDir(), time.Now().Add(-time.Hour)
	write := func(name string, size int, at time.Time) {
		path := filepath.Join(dir, name)
		if os.WriteFile(path, make([]byte, size), 0o600) != nil || os.Chtimes(path, at, at) != nil {
			t.Fatal("failed to write", path)
		}
	}
	var volumes anonymousVolumes
	var unwritten bool
	hasData := func() bool {
		m := &skep.WritableMount{Source: "v", Anonymous: true}
		running := []container.Summary{{Names: []string{"/db.1"}, Created: created.Unix()}}
		volumes.describe([]*skep.TaskContainer{{Name: "db.1", Mounts: []*skep.WritableMount{m}}}, running, map[string]string{"v": dir})
		if m.Directory != dir {
			t.Errorf("got the directory %q", m.Directory)
		}
		unwritten = m.Unwritten
		return m.HasData
	}
	write("of-image", unnamed.SubstantialBytes, created.Add(-time.Minute))
	if hasData() || !unwritten {
		t.Error("the image's files count as written")
	}
	write("pid", 10, time.Now())
	if hasData() || unwritten {
		t.Error("a small file counts as data, or not as written")
	}
	write("rows", unnamed.SubstantialBytes, time.Now())
	if !hasData() {
		t.Error("the rows do not count as data")
	}
	write("rows", 0, time.Now())
	if !hasData() {
		t.Error("a file that shrinks changes the report")
	}
}

func TestPathKinds(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	got := pathKinds(t.Context(), []string{dir, dir + "/none", os.DevNull})
	want := map[string]skep.NodePath_Kind{
		dir: skep.NodePath_LOCAL_FOLDER, dir + "/none": skep.NodePath_MISSING, os.DevNull: skep.NodePath_OTHER,
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestNetworkFileSystems(t *testing.T) {
	t.Parallel()
	const table = `auto /mnt/my\040nas autofs rw 0 0
nas:/ /mnt/my\040nas nfs4 rw 0 0
/dev/sda / ext4 rw 0 0
/dev/sdb /mnt/my\040nas/disk xfs rw 0 0
me@host: /mnt/ssh fuse.sshfs rw 0 0
pool /mnt/pool fuse.mergerfs rw 0 0
`
	for path, want := range map[string]bool{
		"/srv": false, "/mnt/my nas": true, "/mnt/my nas/a": true, "/mnt/my nas2": false, "/mnt/my nas/disk/a": false,
		"/mnt/ssh/a": true, "/mnt/pool": false,
	} {
		if got := isNetworkFileSystem(fileSystemOf(table, path)); got != want {
			t.Errorf("%s: got %v, want %v", path, got, want)
		}
	}
}
