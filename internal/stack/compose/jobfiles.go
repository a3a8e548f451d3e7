package compose

import (
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"skep/api"
	"skep/model"
)

// maxJobFiles limits the search for changes in one folder that a job mounts.
const maxJobFiles = 200_000

// dateJobFiles sets FilesChangedAt for the jobs that mount paths of this machine.
func (b *builder) dateJobFiles() {
	for i := range b.stack.Services {
		job := &b.stack.Services[i]
		if !model.Job(job.Spec) {
			continue
		}
		for _, p := range job.LocalPaths {
			if changed := lastChange(p.Path, b.dataOfOthers(job)); changed.After(job.FilesChangedAt) {
				job.FilesChangedAt = changed
			}
		}
	}
}

// dataOfOthers returns the paths that other services write, and whose changes are therefore no edits. The project's
// own folder holds sources, whoever mounts it.
func (b *builder) dataOfOthers(job *Service) []string {
	var paths []string
	for _, other := range b.stack.Services {
		for _, m := range other.Spec.GetTask().GetContainer().GetMounts() {
			if other.Spec != job.Spec && m.Type == api.Mount_BIND && !m.Readonly && m.Source != b.dir {
				paths = append(paths, m.Source)
			}
		}
	}
	return paths
}

// lastChange returns the latest change time below root. Unlike the modification time, a copy cannot preserve that.
// What cannot be read does not count.
func lastChange(root string, skipped []string) time.Time {
	var last time.Time
	if target, err := filepath.EvalSymlinks(root); err == nil && !slices.Contains(skipped, root) {
		root = target
	}
	visited := 0
	_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, _ error) error { // it returns no error
		if visited++; visited > maxJobFiles || entry == nil {
			return fs.SkipAll
		}
		isSkipped := entry.Name() == ".git" || slices.Contains(skipped, path)
		if isSkipped && entry.IsDir() {
			return fs.SkipDir
		}
		if changed := changeTime(path); !isSkipped && changed.After(last) {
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
