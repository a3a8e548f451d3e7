package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"skep/internal/sys/vfs"
)

// The contents of a stage.
const (
	treeName   = "tree"
	othersName = "others"
	// verifiedName is a symbolic link whose target is the inode number of the finished tree.
	verifiedName = "verified"
	// intactName is an empty file from the start of the pass. Whatever deletes the stage, such as a prune of its
	// volume, takes this file too, even if it fails to remove the directories that the pass is filling.
	intactName = "intact"
	// filesPrefix is followed by Stage.Boot.
	filesPrefix = "files-"
)

// Stage is the directory in which a receiver builds its copy. Only one call may use it at a time.
type Stage struct {
	Dir string
	// Boot differs after each start of the machine. A crash can lose the data of a file and keep its stamp.
	Boot string
}

func (s Stage) join(name string) string { return filepath.Join(s.Dir, name) }

// open removes all but the files of earlier passes, and opens the directories of r.
func (s Stage) open(r *receiver) (err error) {
	files := filesPrefix + s.Boot
	if err := os.MkdirAll(s.join(files), 0o700); err != nil {
		return err
	}
	if err := os.RemoveAll(s.join(verifiedName)); err != nil {
		return err
	}
	entries, err := os.ReadDir(s.Dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.Name() == files {
			continue
		}
		if err := os.RemoveAll(s.join(e.Name())); err != nil {
			return err
		}
	}
	if err := os.WriteFile(s.join(intactName), nil, 0o600); err != nil {
		return err
	}
	if err := os.Mkdir(s.join(othersName), 0o700); err != nil {
		return err
	}
	if r.stage, err = openRoot(s.Dir); err != nil {
		return err
	}
	if r.files, err = openRoot(s.join(files)); err != nil {
		return err
	}
	r.others, err = openRoot(s.join(othersName))
	return err
}

// finish makes a pass durable. After an early pass, that shortens the last one.
func (s Stage) finish(r *receiver) error {
	if !r.last {
		return r.stage.syncFileSystem()
	}
	if err := os.RemoveAll(s.join(filesPrefix + s.Boot)); err != nil {
		return err
	}
	if err := os.RemoveAll(s.join(othersName)); err != nil {
		return err
	}
	if err := r.stage.syncFileSystem(); err != nil {
		return err
	}
	tree, err := inodeNumber(s.join(treeName))
	if err != nil {
		return err
	}
	if err := os.Symlink(tree, s.join(verifiedName)); err != nil {
		return err
	}
	return vfs.OS().SyncDir(s.Dir)
}

// Install exchanges the copy with the directory target, which must be on the same file system. The former contents
// of target remain in the stage. A second call changes nothing.
func (s Stage) Install(target string) error {
	if !s.Installed(target) {
		if err := s.checkVerified(); err != nil {
			return err
		}
		if err := Exchange(s.join(treeName), target); err != nil {
			return fmt.Errorf("exchange the copy with %s: %w", target, err)
		}
	}
	return s.syncWith(target)
}

// Replace puts the copy at target, which must be on the same file system and need not exist. Unless that is an empty
// directory, it is renamed to keepAt first. An interrupted call can be repeated or undone, and a second call changes nothing.
func (s Stage) Replace(target, keepAt string) error {
	if s.Installed(target) {
		return s.syncWith(target)
	}
	if err := s.checkVerified(); err != nil {
		return err
	}
	if exists(target) && unix.Rmdir(target) != nil {
		if err := renameToVacant(target, keepAt); err != nil {
			return err
		}
	}
	if err := renameToVacant(s.join(treeName), target); err != nil {
		return err
	}
	return s.syncWith(target)
}

// TakeBack undoes [Stage.Replace], as far as that has come.
func (s Stage) TakeBack(target, keepAt string) error {
	if s.Installed(target) {
		if err := renameToVacant(target, s.join(treeName)); err != nil {
			return err
		}
	}
	if exists(keepAt) && !exists(target) {
		if err := renameToVacant(keepAt, target); err != nil {
			return err
		}
	}
	return vfs.OS().SyncDir(filepath.Dir(target))
}

// checkVerified returns an error unless the stage has the whole result of a last pass.
func (s Stage) checkVerified() error {
	verified, err := os.Readlink(s.join(verifiedName))
	if errors.Is(err, fs.ErrNotExist) {
		return errors.New("there is no verified copy")
	} else if err != nil {
		return err
	}
	if _, err := os.Stat(s.join(intactName)); err != nil {
		return fmt.Errorf("something has deleted files of the copy: %w", err)
	}
	tree, err := inodeNumber(s.join(treeName))
	if err != nil {
		return err
	}
	if tree != verified {
		return errors.New("the verified copy is gone")
	}
	return nil
}

func (s Stage) syncWith(target string) error {
	return errors.Join(vfs.OS().SyncDir(filepath.Dir(target)), vfs.OS().SyncDir(s.Dir))
}

// renameToVacant is a rename that replaces nothing. Some file systems, such as older ZFS, lack the flag for that.
func renameToVacant(from, to string) error {
	err := unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE)
	if errors.Is(err, unix.EINVAL) && !exists(to) {
		err = unix.Rename(from, to)
	}
	if err != nil {
		return fmt.Errorf("rename %s to %s: %w", from, to, err)
	}
	return nil
}

// exists reports false only if name is certain to be missing.
func exists(name string) bool {
	_, err := os.Lstat(name)
	return !errors.Is(err, fs.ErrNotExist)
}

// Installed reports whether target is the copy.
func (s Stage) Installed(target string) bool {
	verified, _ := os.Readlink(s.join(verifiedName))
	present, err := inodeNumber(target)
	return err == nil && present == verified
}

func inodeNumber(name string) (string, error) {
	n, err := openTree(name)
	if err != nil {
		return "", err
	}
	defer n.close()
	return strconv.FormatUint(n.stat.Ino, 10), nil
}
