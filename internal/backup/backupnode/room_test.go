package backupnode

import (
	"fmt"
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/sys/mounttable"
)

func TestMountsThatPreventAnExchange(t *testing.T) {
	t.Parallel()
	const mounts = "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n2 1 8:2 / /srv/my\\040disk rw - ext4 /dev/sda2 rw\n"
	folder, volume := &skep.NodeData{Path: "/folder"}, &skep.NodeData{}
	for _, c := range []struct {
		data         *skep.NodeData
		target, want string
	}{
		{folder, "/srv/my disk", "it is a mount point"},
		{folder, "/srv", "is mounted at /srv/my disk"},
		{folder, "/srv/my disk/data", "<nil>"},
		{folder, "/srv/my", "<nil>"},
		{volume, "/srv/my disk/_data", "it is a mount point"},
		{volume, "", "<nil>"},
	} {
		if err := checkMounts(mounttable.Parse(mounts), c.data, c.target); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%q: got %v, want %q", c.target, err, c.want)
		}
	}
}
