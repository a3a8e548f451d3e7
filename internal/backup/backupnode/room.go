package backupnode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/docker/go-units"
	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/backup/restic"
	"skep/internal/data/claims"
	"skep/internal/data/mirror"
	"skep/internal/sys/escape"
	"skep/internal/sys/mounttable"
)

// spareBytes stays free on the disk after a restore.
const spareBytes = 64 << 20

// checkRoom returns an error unless the disk of a stage can hold the snapshot of d. target has the present data, or is "".
func checkRoom(ctx context.Context, repository restic.Repository, s stage, d *skep.NodeData, target string) error {
	free, err := freeBytes(s.dir)
	if err != nil {
		return err
	}
	size, err := repository.Size(ctx, d.Snapshot.Id)
	if err == nil && size+spareBytes > free {
		size, err = repository.WithoutHoles(ctx, d.Snapshot.Id, size)
	}
	needed := size + spareBytes
	if err != nil || needed <= free {
		return err
	}
	full := &noRoomError{needed: needed, free: free, advice: "make room, or choose another node with --to"}
	if present, err := mirror.Measure(ctx, target); err == nil && needed <= free+present.Bytes {
		full.advice += "; it also fits once the present data is deleted, which cannot be undone" + whileStopped(
			"verify the backup, and go on only if that succeeds: swarmctl backup check --all",
			"on that node: find "+escape.Argument(target)+" -mindepth 1 -delete",
			fmt.Sprintf("repeat this restore with --snapshot %.8s", d.Snapshot.Id))
	}
	return full
}

// noRoomError says that a snapshot does not fit on its disk.
type noRoomError struct {
	needed, free uint64
	advice       string
}

func (e *noRoomError) Error() string {
	return fmt.Sprintf("it needs %s, and the disk has %s free: %s", units.BytesSize(float64(e.needed)), units.BytesSize(float64(e.free)), e.advice)
}

// forRollback returns the error with the advice for a rollback, which cannot choose another node.
func (e *noRoomError) forRollback(d *skep.NodeData) error {
	advice := "make room, or leave it as it is with --except " + escape.Argument(d.Name)
	isSmall := e.needed < spareBytes+units.MiB
	if isSmall { // leaving it out would not help
		advice = "make room, because " + units.BytesSize(spareBytes) + " must stay free; --except NAME leaves a large volume or folder as it is"
	}
	return &noRoomError{needed: e.needed, free: e.free, advice: advice}
}

func freeBytes(dir string) (uint64, error) {
	var disk unix.Statfs_t
	err := unix.Statfs(dir, &disk)
	return disk.Bavail * uint64(disk.Bsize), err
}

// checkMounts returns an error if a mount keeps the present data at target from being exchanged.
func checkMounts(mounts mounttable.Table, d *skep.NodeData, target string) error {
	var isMountPoint bool
	for _, mount := range mounts {
		switch point := mount.Point; {
		case point == target, d.Path == "" && point == filepath.Dir(target): // the stage is in another volume
			isMountPoint = true
		case claims.Within(point, target):
			return fmt.Errorf("another file system is mounted at %s, and would be moved away with the replaced data: "+
				"unmount it for the restore, or restore with --as and copy the files", point)
		}
	}
	if !isMountPoint {
		return nil
	}
	return errors.New("it is a mount point, which cannot be exchanged" + stepsForMountPoint(d, target))
}

// stepsForMountPoint returns steps that need room only on the mounted disk.
func stepsForMountPoint(d *skep.NodeData, target string) string {
	if info, err := os.Stat(target); err != nil || !info.IsDir() || d.Snapshot.GetId() == "" {
		return ": unmount it for the restore"
	}
	dir := escape.Argument(target)
	if d.Path == "" && d.Snapshot.Method == skep.BackupMethod_BACKUP_METHOD_OUTPUT {
		return ": choose another node with --to, or get the dump with --as and load it yourself"
	}
	if d.Path == "" { // Docker needs its own directory there
		return whileStopped(
			fmt.Sprintf("fetch the backup: swarmctl volume restore %s --snapshot %.8s --as %s/.restored", d.Snapshot.Name, d.Snapshot.Id, dir),
			"to replace the present data for good, on that node: cd "+dir+" && test -d .restored && "+
				"find . -mindepth 1 -maxdepth 1 ! -name .restored -exec rm -r {} + && cp -al .restored/. . && rm -r .restored")
	}
	return "; make it a link to a folder on that disk" + whileStopped(
		"on that node: d="+dir+` && mkdir "$d.disk" && mount --bind --make-private "$d" "$d.disk" && umount "$d" && rmdir "$d" && `+
			`mkdir "$d.disk/skep-data" && chown --reference "$d.disk" "$d.disk/skep-data" && chmod --reference "$d.disk" "$d.disk/skep-data" && `+
			`ln -s "$d.disk/skep-data" "$d" && find "$d.disk" -mindepth 1 -maxdepth 1 ! -name skep-data -exec mv -t "$d" {} +`,
		"append .disk to the mount point in /etc/fstab",
		"repeat this restore")
}

// whileStopped continues an error with numbered steps, one on each line.
func whileStopped(steps ...string) string {
	text := ":\n  1. stop its services, as with 'swarmctl stack stop STACK'"
	for i, step := range append(steps, "start the services again") {
		text += fmt.Sprintf("\n  %d. %s", i+2, step)
	}
	return text
}
