package keptfilesnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/data/claims"
)

// This file finds the files that a move takes along. It reads only names and sizes, so the container may be running.

// namedFiles is how many paths a description has.
const namedFiles = 10

// isDisposable reports whether a move leaves out a path of a container, with everything below it.
func isDisposable(name string) bool {
	switch name {
	case "/tmp", "/var/tmp", "/run", "/var/run", "/var/log", "/var/cache":
		return true
	case "/dev", "/proc", "/sys", "/.dockerenv", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf", "/etc/mtab": // the engine provides them
		return true
	}
	return path.Base(name) == ".cache" || path.Base(name) == "__pycache__"
}

// initPath is where an engine mounts its init program.
const initPath = "/sbin/docker-init"

// changes is what a container has added or changed.
type changes struct {
	// entries has the directories, files and symbolic links, by their paths in the container.
	entries map[string]fs.FileInfo
	// bulky holds the mounts and caches, which may be too large to read and discard.
	bulky []string
}

// changesOf lists the upper directory of c. targets holds the mounts that the engine does not report.
func changesOf(ctx context.Context, c *taskContainer, targets []string) (*changes, error) {
	found := &changes{entries: map[string]fs.FileInfo{}}
	if c.HostConfig.ReadonlyRootfs {
		return found, nil
	}
	for _, m := range c.Mounts {
		found.bulky = append(found.bulky, path.Clean(m.Destination))
	}
	mounts := slices.Concat(found.bulky, targets, slices.Collect(maps.Keys(c.HostConfig.Tmpfs)), []string{initPath})
	root := filepath.Clean(string(c.layer))
	var bytecode []string
	err := filepath.WalkDir(root, func(file string, entry fs.DirEntry, err error) error {
		if file == root {
			return err
		}
		var info fs.FileInfo
		if err == nil {
			info, err = entry.Info()
		}
		if errors.Is(err, fs.ErrNotExist) { // a running container has deleted it
			return nil
		}
		if err != nil {
			return err
		}
		name := strings.TrimPrefix(file, root)
		if isDisposable(name) || isMountPoint(file, name, info, mounts) {
			if !info.IsDir() {
				return nil
			}
			if info.Name() == ".cache" {
				found.bulky = append(found.bulky, name)
			}
			if info.Name() == "__pycache__" {
				bytecode = append(bytecode, name)
			}
			return filepath.SkipDir
		}
		// The overlay records a deletion as a device. Sockets and pipes have no content.
		if info.IsDir() || info.Mode().IsRegular() || info.Mode().Type() == fs.ModeSymlink {
			found.entries[name] = info
		}
		return ctx.Err()
	})
	if err != nil {
		return nil, fmt.Errorf("list the files of container %s: %w", c.name(), err)
	}
	found.dropEmptyParents(bytecode)
	return found, nil
}

// dropEmptyParents removes the directories that are in the upper directory only because of some paths that are left out.
// Python's packages would otherwise count as changes, and be read whole.
func (c *changes) dropEmptyParents(omitted []string) {
	children := map[string]int{}
	for name := range c.entries {
		children[path.Dir(name)]++
	}
	for _, name := range omitted {
		for dir := path.Dir(name); c.entries[dir] != nil && children[dir] == 0; dir = path.Dir(dir) {
			delete(c.entries, dir)
			children[path.Dir(dir)]--
		}
	}
}

// isMountPoint reports whether an entry only serves as the target of a mount. If a link leads to a target, as /lib to
// /usr/lib, the engine creates an empty entry of the same name in the other directory.
func isMountPoint(file, name string, info fs.FileInfo, mounts []string) bool {
	if slices.ContainsFunc(mounts, func(target string) bool { return path.Clean(target) == name }) {
		return true
	}
	if !slices.ContainsFunc(mounts, func(target string) bool { return path.Base(target) == info.Name() }) {
		return false
	}
	if info.IsDir() {
		entries, err := os.ReadDir(file)
		return err == nil && len(entries) == 0
	}
	return info.Size() == 0
}

// names returns the paths of the entries, each directory before its content.
func (c *changes) names() []string { return slices.Sorted(maps.Keys(c.entries)) }

// hasBulkBelow reports whether an archive of a directory would include a mount or a cache.
func (c *changes) hasBulkBelow(dir string) bool {
	return slices.ContainsFunc(c.bulky, func(name string) bool { return claims.Within(name, dir) })
}

func (c *changes) describe(taskID string) *skep.ContainerFiles {
	files := slices.DeleteFunc(c.names(), func(name string) bool { return c.entries[name].IsDir() })
	described := &skep.ContainerFiles{TaskId: taskID, Files: uint64(len(files))}
	for _, name := range files {
		described.SizeBytes += uint64(c.entries[name].Size())
	}
	slices.SortStableFunc(files, func(a, b string) int { return cmp.Compare(c.entries[b].Size(), c.entries[a].Size()) })
	for _, name := range files[:min(len(files), namedFiles)] {
		described.Largest = append(described.Largest, strings.ToValidUTF8(fmt.Sprintf("%.100s", name), "?"))
	}
	return described
}
