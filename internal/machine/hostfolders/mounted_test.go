package hostfolders

import (
	"testing"

	"skep/internal/machine/mounttable"
)

func TestWhichPathsLackTheirDisk(t *testing.T) {
	t.Parallel()
	table := mounttable.Parse("/dev/sda1 / ext4 rw 0 0\n/dev/sdb1 /here ext4 rw 0 0\nsystemd-1 /idle autofs rw 0 0\n")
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
