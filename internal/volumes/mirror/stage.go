package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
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
		if e.Name() != files {
			err = cmp.Or(err, os.RemoveAll(s.join(e.Name())))
		}
	}
	if err := cmp.Or(err, os.WriteFile(s.join(intactName), nil, 0o600), os.Mkdir(s.join(othersName), 0o700)); err != nil {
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
	if err := cmp.Or(os.RemoveAll(s.join(filesPrefix+s.Boot)), os.RemoveAll(s.join(othersName))); err != nil {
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
	return syncDir(s.Dir)
}

// Install exchanges the copy with the directory target, which must be on the same file system. The former contents
// of target remain in the stage. A second call changes nothing.
func (s Stage) Install(target string) error {
	verified, err := os.Readlink(s.join(verifiedName))
	if errors.Is(err, fs.ErrNotExist) {
		return errors.New("there is no verified copy")
	} else if err != nil {
		return err
	}
	if !s.Installed(target) {
		if _, err := os.Stat(s.join(intactName)); err != nil {
			return fmt.Errorf("something has deleted files of the copy: %w", err)
		}
		if tree, err := inodeNumber(s.join(treeName)); err != nil || tree != verified {
			return cmp.Or(err, errors.New("the verified copy is gone"))
		}
		if err := unix.Renameat2(unix.AT_FDCWD, s.join(treeName), unix.AT_FDCWD, target, unix.RENAME_EXCHANGE); err != nil {
			return fmt.Errorf("exchange the copy with %s: %w", target, err)
		}
	}
	return cmp.Or(syncDir(filepath.Dir(target)), syncDir(s.Dir))
}

// Installed reports whether target is the copy.
func (s Stage) Installed(target string) bool {
	verified, _ := os.Readlink(s.join(verifiedName))
	present, err := inodeNumber(target)
	return err == nil && present == verified
}

func inodeNumber(dir string) (string, error) {
	n, err := openRoot(dir)
	if err != nil {
		return "", err
	}
	defer n.close()
	return strconv.FormatUint(n.stat.Ino, 10), nil
}

func syncDir(name string) error {
	dir, err := os.Open(name)
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}
