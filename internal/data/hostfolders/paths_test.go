package hostfolders

import (
	"maps"
	"os"
	"testing"

	"skep/api/skep"
	"skep/internal/sys/mounttable"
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
	const table = `1 0 0:1 / /mnt/my\040nas rw - autofs auto rw
1 0 0:1 / /mnt/my\040nas rw - nfs4 nas:/ rw
1 0 0:1 / / rw - ext4 /dev/sda rw
1 0 0:1 / /mnt/my\040nas/disk rw - xfs /dev/sdb rw
1 0 0:1 / /mnt/ssh rw - fuse.sshfs me@host: rw
1 0 0:1 / /mnt/pool rw - fuse.mergerfs pool rw
`
	for path, want := range map[string]bool{
		"/srv": false, "/mnt/my nas": true, "/mnt/my nas/a": true, "/mnt/my nas2": false, "/mnt/my nas/disk/a": false,
		"/mnt/ssh/a": true, "/mnt/pool": false,
	} {
		if got := mounttable.IsNetworkFileSystem(mounttable.Parse(table).HolderOf(path).Kind); got != want {
			t.Errorf("%s: got %v, want %v", path, got, want)
		}
	}
}
