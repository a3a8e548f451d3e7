package hostfolders

import (
	"maps"
	"os"
	"testing"

	"skep/api/skep"
	"skep/internal/machine/mounttable"
)

func TestPathKinds(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	got := PathKinds(t.Context(), []string{dir, dir + "/none", os.DevNull})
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
		if got := mounttable.IsNetworkFileSystem(fileSystemOf(table, path)); got != want {
			t.Errorf("%s: got %v, want %v", path, got, want)
		}
	}
}
