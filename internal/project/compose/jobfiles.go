package compose

import (
	"io/fs"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"skep/model"
)

// maxJobFiles limits the search for changes in one folder that a job mounts.
const maxJobFiles = 200_000

// dateJobFiles sets FilesChangedAt for the jobs that mount paths of this machine. What another service writes
// there counts too, because it cannot be told from an edit.
func (b *builder) dateJobFiles() {
	for i := range b.stack.Services {
		job := &b.stack.Services[i]
		if !model.Job(job.Spec) {
			continue
		}
		for _, p := range job.LocalPaths {
			if changed := lastChange(p.Path); changed.After(job.FilesChangedAt) {
				job.FilesChangedAt = changed
			}
		}
	}
}

// lastChange returns the latest change time below root. Unlike the modification time, a copy cannot preserve that.
// What cannot be read does not count, and a folder that is too large to search has just changed.
func lastChange(root string) time.Time {
	var last time.Time
	if target, err := filepath.EvalSymlinks(root); err == nil {
		root = target
	}
	visited := 0
	_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, _ error) error { // it returns no error
		if visited++; visited > maxJobFiles {
			last = time.Now()
			return fs.SkipAll
		}
		if entry != nil && entry.IsDir() && entry.Name() == ".git" {
			return fs.SkipDir
		}
		if changed := changeTime(path); changed.After(last) {
			last = changed
		}
		return nil
	})
	return last
}

// changeTime returns zero for a file that cannot be examined.
func changeTime(path string) time.Time {
	var stat unix.Stat_t
	if err := unix.Lstat(path, &stat); err != nil {
		return time.Time{}
	}
	return time.Unix(stat.Ctim.Unix())
}
