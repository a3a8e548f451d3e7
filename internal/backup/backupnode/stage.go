package backupnode

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/data/mirror"
	"skep/internal/sys/mounttable"
	"skep/internal/sys/vfs"
)

// stage is the directory in which one volume or folder is restored.
type stage struct {
	dir string
	// keepAt is where the data goes that the restore replaces, and keptName is how a user refers to that place.
	keepAt, keptName string
	// undoes means that the data to restore is at keepAt, where an earlier restore has left it.
	undoes bool
}

// fetched is where restic writes.
func (s stage) fetched() string { return filepath.Join(s.dir, "fetched") }

// tree holds the restored data until the exchange, and then the replaced data.
func (s stage) tree() string {
	if s.undoes {
		return s.keepAt
	}
	return filepath.Join(s.dir, "tree")
}

// marker is a symbolic link whose target is the inode number of the verified data.
func (s stage) marker() string { return filepath.Join(s.dir, "verified") }

func (s stage) verified() bool {
	_, err := os.Readlink(s.marker())
	return err == nil
}

// holds reports whether the verified data is at path.
func (s stage) holds(path string) bool {
	verified, _ := os.Readlink(s.marker())
	inode, err := inodeOf(path)
	return err == nil && inode == verified
}

// reset empties a stage, unless it holds replaced data.
func (s stage) reset() error {
	if s.verified() && !s.holds(s.tree()) {
		return errors.New("it has been exchanged already")
	}
	if err := os.Remove(s.marker()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.RemoveAll(s.dir); err != nil {
		return err
	}
	if err := os.Mkdir(s.dir, 0o700); err != nil {
		return err
	}
	return os.Mkdir(s.fetched(), 0o755)
}

// prepare empties the stage, unless the exchange with target would fail.
func (s stage) prepare(mounts mounttable.Table, d *skep.NodeData, target string) error {
	if err := checkMounts(mounts, d, target); err != nil {
		return err
	}
	if err := s.reset(); err != nil {
		return err
	}
	err := mirror.TryExchange(s.dir)
	if errors.Is(err, mirror.ErrNoExchange) {
		return fmt.Errorf("%w: restore it on another file system with --as, and copy the files", err)
	}
	return err
}

// adopt makes what restic has written the verified data. For a volume, a lone file is left in a directory.
func (s stage) adopt(forVolume bool) error {
	entries, err := os.ReadDir(s.fetched())
	if err != nil {
		return err
	}
	source := s.fetched()
	switch {
	case len(entries) > 1 || len(entries) == 1 && !entries[0].IsDir() && !entries[0].Type().IsRegular():
		return errors.New("the snapshot must contain exactly one top-level folder or file")
	case len(entries) == 1 && (entries[0].IsDir() || !forVolume):
		source = filepath.Join(source, entries[0].Name())
	}
	if err := os.Rename(source, s.tree()); err != nil {
		return err
	}
	return s.markVerified()
}

// markVerified flushes the tree to the disk, and then sets the marker.
func (s stage) markVerified() error {
	inode, err := inodeOf(s.tree())
	if err != nil {
		return err
	}
	dir, err := os.Open(s.dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := unix.Syncfs(int(dir.Fd())); err != nil {
		return err
	}
	if err := os.Symlink(inode, s.marker()); err != nil {
		return err
	}
	return dir.Sync()
}

// swap exchanges the tree with target, either of which may be missing. A second call undoes the first.
func (s stage) swap(target string) error {
	err := mirror.Exchange(s.tree(), target)
	if errors.Is(err, unix.ENOENT) {
		from, to := s.tree(), target
		if s.holds(target) {
			from, to = to, from
		}
		err = unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE)
	}
	if err != nil {
		return fmt.Errorf("exchange %s: %w; if it is a mount point or on a network file system, restore with --as", target, err)
	}
	return errors.Join(vfs.OS().SyncDir(filepath.Dir(target)), vfs.OS().SyncDir(filepath.Dir(s.tree())))
}

// remove deletes the stage. If it has replaced data, that moves to its place first. kept reports whether there is any.
func (s stage) remove() (kept bool, _ error) {
	if s.verified() && !s.holds(s.tree()) && hasData(s.tree()) {
		if err := unix.Rename(s.tree(), s.keepAt); err != nil {
			return false, fmt.Errorf("keep the replaced data as %s: %w", s.keepAt, err)
		}
		if err := vfs.OS().SyncDir(filepath.Dir(s.keepAt)); err != nil {
			return false, err
		}
	}
	// Without its marker, a half-deleted tree cannot be taken for replaced data.
	if err := os.Remove(s.marker()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return hasData(s.keepAt), os.RemoveAll(s.dir)
}

// hasData reports false only if path is certain to be missing or an empty directory.
func hasData(path string) bool {
	empty, err := mirror.Empty(path)
	return !errors.Is(err, fs.ErrNotExist) && (err != nil || !empty)
}

func inodeOf(path string) (string, error) {
	var stat unix.Stat_t
	err := unix.Lstat(path, &stat)
	return strconv.FormatUint(stat.Ino, 10), err
}
