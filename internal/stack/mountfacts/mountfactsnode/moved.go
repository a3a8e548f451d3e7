package mountfactsnode

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/engine/taskcontainer"
	"skep/internal/project/compose"
	"skep/internal/sys/mounttable"
)

// findMoves returns the requested paths that no longer lead to the folder that a running task has mounted from them.
func (i *Inspector) findMoves(ctx context.Context, requested spellings) (moved []*skep.MovedFolder) {
	running, _ := i.Engine.Containers(ctx)
	for _, c := range running {
		for _, m := range c.Mounts {
			path := filepath.Clean(m.Source)
			if len(requested[path]) == 0 || !localengine.IsTask(c.Labels, c.Names...) {
				continue
			}
			former, missing, isReplaced := examineMount(i.processOf(ctx, c.ID), m, path)
			if !isReplaced {
				continue
			}
			for _, spelling := range requested[path] {
				moved = append(moved, &skep.MovedFolder{
					Path: spelling, Former: former, MissingFile: missing, TaskId: c.Labels[localengine.TaskIDLabel],
				})
			}
		}
	}
	return moved
}

// examineMount reports whether path no longer leads to the folder of a mount. former is "" if that was deleted, and missing is
// a file of it that path lacks. A reader counts only if a restart would take no file from it, because it may need them to start.
func examineMount(process string, m container.MountPoint, path string) (former, missing string, isReplaced bool) {
	former = formerFolder(process, m.Destination, path)
	if former != "" {
		missing = compose.MissingFile(former, path)
		return former, missing, m.RW || missing == ""
	}
	if !wasDeleted(process, m.Destination, path) {
		return "", "", false
	}
	entries, _ := os.ReadDir(path) // it may be gone too
	return "", "", m.RW || slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !strings.HasPrefix(e.Name(), ".") })
}

// processOf returns the directory in /proc of a container's first process, or "".
func (i *Inspector) processOf(ctx context.Context, containerID string) string {
	r, err := i.Engine.Docker(ctx).ContainerInspect(ctx, containerID, client.ContainerInspectOptions{})
	if err != nil || r.Container.State == nil {
		return ""
	}
	pid, err := taskcontainer.LocalPID(containerID, r.Container.State.Pid)
	if err != nil {
		return ""
	}
	return fmt.Sprintf("/proc/%d", pid)
}

// formerFolder returns where the folder is now that a process has mounted at target from source. It returns "" if source
// still leads to it, or if no path of this machine does.
func formerFolder(process, target, source string) string {
	if process == "" {
		return ""
	}
	mounted, err := os.Stat(filepath.Join(process, "root", target))
	if err != nil || !mounted.IsDir() || leadsTo(source, mounted) {
		return ""
	}
	// The kernel shows the present name of a mount's root within its file system. A rename never leaves the mount that
	// holds the source. A table that cannot be read gives a path that fails the comparison below.
	inside, _ := mounttable.ReadOf(process)
	outside, _ := mounttable.Read()
	holder := outside.HolderOf(nearestExisting(source))
	relative, err := filepath.Rel(holder.Root, inside.HolderOf(target).Root)
	former := filepath.Join(holder.Point, relative)
	if err != nil || !leadsTo(former, mounted) {
		return ""
	}
	return former
}

// wasDeleted reports whether the folder that a process has mounted at target from source no longer has a name.
func wasDeleted(process, target, source string) bool {
	if process == "" {
		return false
	}
	mounted, err := os.Stat(filepath.Join(process, "root", target))
	if err != nil || !mounted.IsDir() || leadsTo(source, mounted) { // some network file systems count no links
		return false
	}
	stat, ok := mounted.Sys().(*syscall.Stat_t)
	return ok && stat.Nlink == 0
}

func leadsTo(path string, folder os.FileInfo) bool {
	info, err := os.Stat(path)
	return err == nil && os.SameFile(info, folder)
}

// nearestExisting returns path, or else the nearest folder above it that exists, without symbolic links.
func nearestExisting(path string) string {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			return resolved
		}
	}
	return path
}
