package hostfolders

import (
	"testing"

	"skep/internal/sys/mounttable"
)

func TestWhichPathsLackTheirDisk(t *testing.T) {
	t.Parallel()
	table := mounttable.Parse("1 0 0:1 / / rw - ext4 /dev/sda1 rw\n1 0 0:1 / /here rw - ext4 /dev/sdb1 rw\n1 0 0:1 / /idle rw - autofs systemd-1 rw\n")
	points := MountPoints{"/gone/app": "/gone", "/gone/app/accepted": "/", "/here/app": "/here", "/idle/app": "/idle"}
	for path, want := range map[string]string{
		"/gone/app": "/gone/app", "/gone/app/rows": "/gone/app", "/gone": "/gone/app",
		"/gone/app/accepted": "", "/gone/app2": "", "/here/app": "", "/idle/app": "",
	} {
		if got := points.unmounted(table, path); got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}
