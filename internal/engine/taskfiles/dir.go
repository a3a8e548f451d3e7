package taskfiles

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/moby/moby/api/types/mount"
)

// Dir is the path of a directory with one subdirectory for each task. It is empty if the machine has no tmpfs.
type Dir string

// create accepts an existing directory only if it is private to this user, because its parent may be world-writable.
func (d Dir) create() error {
	if d == "" {
		return errors.New("no tmpfs for secrets and configs; mount one that swarmd can write to on /run or /dev/shm")
	}
	if err := os.Mkdir(string(d), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	info, err := os.Lstat(string(d))
	if err != nil {
		return err
	}
	if s, ok := info.Sys().(*syscall.Stat_t); !ok || !info.IsDir() || int(s.Uid) != os.Geteuid() || info.Mode().Perm() != 0o700 {
		return fmt.Errorf("cannot store secrets in %s: it is not a directory private to swarmd; remove it", d)
	}
	return nil
}

// Write replaces the files of a task, and returns their bind mounts.
func (d Dir) Write(taskID string, files []*File) ([]mount.Mount, error) {
	if len(files) == 0 {
		return nil, nil
	}
	if err := d.create(); err != nil {
		return nil, err
	}
	dir := filepath.Join(string(d), taskID)
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return nil, err
	}
	var mounts []mount.Mount
	for i, f := range files {
		source := filepath.Join(dir, strconv.Itoa(i))
		if err := write(f, source); err != nil {
			return nil, err
		}
		mounts = append(mounts, mount.Mount{Type: mount.TypeBind, Source: source, Target: f.Target, ReadOnly: true})
	}
	return mounts, nil
}

func write(f *File, name string) error {
	if err := os.WriteFile(name, f.Content, 0o600); err != nil {
		return err
	}
	if err := os.Lchown(name, int(f.Uid), int(f.Gid)); err != nil {
		return fmt.Errorf("change owner of %s to %d:%d: %w; run swarmd as root", f.Target, f.Uid, f.Gid, err)
	}
	return os.Chmod(name, fs.FileMode(f.Mode))
}

// StandIn creates an empty file at the source of a mount, if that is a file of the task and has been removed.
func (d Dir) StandIn(taskID, source string) error {
	dir := filepath.Join(string(d), taskID)
	if d == "" || filepath.Dir(source) != dir {
		return nil
	}
	if err := d.create(); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(source, os.O_RDONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return file.Close()
}

// Remove removes the files of a task, if it has any.
func (d Dir) Remove(taskID string) error {
	if d == "" {
		return nil
	}
	return os.RemoveAll(filepath.Join(string(d), taskID))
}

// Tasks returns the IDs of the tasks that have files.
func (d Dir) Tasks() ([]string, error) {
	entries, err := os.ReadDir(string(d))
	if err != nil && d != "" && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	tasks := make([]string, len(entries))
	for i, entry := range entries {
		tasks[i] = entry.Name()
	}
	return tasks, nil
}
