package localengine

import (
	"strings"
	"testing"

	"skep/api/skep"
	"skep/model"
)

func TestWhichPathsLackTheirDisk(t *testing.T) {
	t.Parallel()
	table := parseMounts("/dev/sda1 / ext4 rw 0 0\n/dev/sdb1 /here ext4 rw 0 0\nsystemd-1 /idle autofs rw 0 0\n")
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

func TestMoveRefusesAFolderWithoutItsDisk(t *testing.T) {
	t.Parallel()
	disk := t.TempDir()
	d := &Disk{EditMountPoints: func(edit func(MountPoints) bool) error { edit(MountPoints{disk + "/app": disk}); return nil }}
	_, err := d.Move(t.Context(), &skep.NodeMoveRequest{Action: skep.NodeMoveRequest_INSPECT, Paths: []string{disk + "/app/"}}, nil, nil, nil)
	if model.KindOf(err) != model.Precondition || !strings.Contains(err.Error(), "which is not mounted; mount the disk") {
		t.Errorf("got %v", err)
	}
}
