package hostfolders

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"skep/api/skep"
	"skep/internal/sys/mounttable"
)

func TestRecordOfAMountPoint(t *testing.T) {
	t.Parallel()
	table := mounttable.Parse(`1 0 0:1 / / rw - ext4 /dev/sda1 rw
1 0 0:1 / /tmp rw - tmpfs tmpfs rw
1 0 0:1 / /media/my\040disk rw - ext4 /dev/sdb1 rw
1 0 0:1 / /mnt/nas rw - autofs systemd-1 rw
1 0 0:1 / /mnt/nas rw - nfs4 nas:/share rw
1 0 0:1 / /mnt/off rw - autofs systemd-1 rw
`)
	for resolved, want := range map[string]string{
		"/srv/app": "/", "/tmp/app": "/", "/media/my disk/app": "/media/my disk", "/media/my disk 2": "/",
		"/mnt/nas": "/mnt/nas", "/mnt/off": "", "": "",
	} {
		points := MountPoints{}
		if points.record(table, "/folder", resolved); points["/folder"] != want {
			t.Errorf("%q: got %q, want %q", resolved, points["/folder"], want)
		}
	}
	for point, want := range map[string]bool{"/": true, "/mnt/nas": true, "/mnt/off": false, "/media": false} {
		if got := table.IsMounted(point); got != want {
			t.Errorf("%s is mounted: got %t", point, got)
		}
	}
}

func TestFolderIsUnmountedUntilItIsAccepted(t *testing.T) {
	t.Parallel()
	disk := t.TempDir()
	known, other, missing := filepath.Join(disk, "known"), filepath.Join(disk, "other"), filepath.Join(disk, "missing")
	for _, folder := range []string{known, other} {
		if err := os.Mkdir(folder, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	stored := MountPoints{known: disk}
	tracker := &Tracker{Log: slog.New(slog.DiscardHandler), EditMountPoints: func(edit func(MountPoints) bool) error { edit(stored); return nil }}
	folders := []string{known, other, missing}
	expect := func(accept bool, want int) {
		t.Helper()
		reply, err := tracker.CheckFolders(t.Context(), &skep.NodeCheckFolders{Folders: folders, Accept: accept})
		if err != nil || len(reply.Unmounted) != want {
			t.Fatalf("got %v and %v, want %d unmounted", reply, err, want)
		}
	}
	if tracker.RecordNewFolders(t.Context(), folders); stored[known] != disk || stored[missing] != "" {
		t.Errorf("got the records %v", stored)
	}
	expect(false, 1)
	expect(true, 1)
	expect(false, 0)
}
