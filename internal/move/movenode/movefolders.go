package movenode

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/hostfolders"
	"skep/internal/data/mirror"
	"skep/internal/engine/localengine"
	"skep/internal/state"
	"skep/internal/sys/mounttable"
	"skep/model"
)

// This file has a node's part in moving the folders and files of a project. Each keeps its path.

// hostView is what a machine has mounted, and what its containers have, at one moment.
type hostView struct {
	table   mounttable.Table
	running []container.Summary
}

func viewHost(ctx context.Context, e *localengine.Engine) (hostView, error) {
	table, err := mounttable.Read()
	if err != nil {
		return hostView{}, fmt.Errorf("its swarmd failed to read the table of mounts: %w", err)
	}
	list, err := e.Docker(ctx).ContainerList(ctx, client.ContainerListOptions{All: true})
	running := slices.DeleteFunc(list.Items, func(c container.Summary) bool { return !hasMounts(c) })
	return hostView{table: table, running: running}, err
}

// inspectFolders describes the folders of a request. If it is to measure them, it reads all of their directories.
func inspectFolders(ctx context.Context, e *localengine.Engine, r *skep.NodeMoveRequest) ([]*skep.InspectedFolder, error) {
	if len(r.Folders) == 0 {
		return nil, nil
	}
	for _, requested := range r.Folders {
		_, _ = os.Stat(requested.Name + "/.") // this triggers an automount before the table of mounts is read
	}
	host, err := viewHost(ctx, e)
	if err != nil {
		return nil, err
	}
	var all []*skep.InspectedFolder
	for _, requested := range r.Folders {
		f, err := host.inspect(requested)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", requested.Name, err)
		}
		if r.Action == skep.NodeMoveRequest_MEASURE && f.Kind == skep.InspectedFolder_PLAIN && requested.ProjectPath != "" {
			measure(ctx, f)
		}
		all = append(all, f)
	}
	return all, ctx.Err()
}

// measure adds the size of f and the directories above it.
func measure(ctx context.Context, f *skep.InspectedFolder) {
	usage, err := mirror.Measure(ctx, f.Folder.Name)
	if err != nil { // such as a Btrfs subvolume, which no table of mounts lists
		f.Kind, f.Obstacle = skep.InspectedFolder_IRREGULAR, "cannot be copied: "+err.Error()
		return
	}
	f.Folder.SizeBytes, f.Folder.Files = usage.Bytes, usage.Files
	for dir := filepath.Dir(f.Folder.Name); dir != "/"; dir = filepath.Dir(dir) {
		var stat unix.Stat_t
		if unix.Stat(dir, &stat) == nil {
			parent := &skep.ParentDirectory{Path: dir, Mode: stat.Mode &^ unix.S_IFMT, Uid: stat.Uid, Gid: stat.Gid}
			f.Folder.Parents = slices.Insert(f.Folder.Parents, 0, parent)
		}
	}
}

// inspect describes one path, without its size.
func (h hostView) inspect(requested *skep.MovedVolume) (*skep.InspectedFolder, error) {
	name := requested.Name
	if !filepath.IsAbs(name) || filepath.Clean(name) != name {
		return nil, model.Errorf(model.Invalid, "it is not a clean, absolute path")
	}
	f := &skep.InspectedFolder{Folder: &skep.MovedVolume{Name: name, ProjectPath: requested.ProjectPath}}
	info, err := os.Stat(name)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		h.describeMissing(f)
		return f, nil
	} else if err != nil {
		return nil, err
	}
	resolved, err := filepath.EvalSymlinks(name)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() && !info.Mode().IsRegular() {
		f.Kind = skep.InspectedFolder_SPECIAL
		return f, nil
	}
	if f.Folder.IsFile = !info.IsDir(); info.IsDir() {
		f.Empty, _ = hostfolders.IsEmptyFolder(resolved) // an unreadable folder may have files
	}
	if mounttable.IsNetworkFileSystem(h.table.HolderOf(resolved).Kind) {
		f.Kind = skep.InspectedFolder_SHARED
		return f, nil
	}
	f.Kind = skep.InspectedFolder_PLAIN
	if f.Obstacle = h.irregularity(requested, resolved); f.Obstacle != "" {
		f.Kind = skep.InspectedFolder_IRREGULAR
	}
	for _, c := range h.usersOf(name) {
		if !localengine.IsTask(c.Labels, c.Names...) {
			f.Outsiders = append(f.Outsiders, localengine.NameOf(c))
		}
	}
	f.Device, f.AvailableBytes = spaceAt(resolved)
	return f, nil
}

// irregularity says why a path that exists is no plain file or directory of its project, or returns "".
func (h hostView) irregularity(folder *skep.MovedVolume, resolved string) string {
	for at := folder.Name; at != folder.ProjectPath && claims.Within(at, folder.ProjectPath); at = filepath.Dir(at) {
		if _, err := os.Readlink(at); err == nil {
			return "leads through the link " + at
		}
	}
	for _, m := range h.table {
		if m.Point == resolved {
			return "is a mount point"
		}
		if claims.Within(m.Point, resolved) {
			return "has a mount at " + m.Point
		}
	}
	return ""
}

// describeMissing says where a missing path would be created, or why it would not.
func (h hostView) describeMissing(f *skep.InspectedFolder) {
	name := f.Folder.Name
	parent := hostfolders.NearestEntry(name)
	resolved, err := filepath.EvalSymlinks(parent)
	if err != nil {
		f.Obstacle = fmt.Sprintf("is below %s, which leads nowhere", parent)
		return
	}
	isBelow := func(dir string) bool { return claims.Within(name, dir) || claims.Within(resolved, dir) }
	// If the project's folder exists there, the owner has already chosen its disk.
	onRootDisk := h.table.HolderOf(resolved).Point == "/" && !claims.Within(parent, f.Folder.ProjectPath)
	switch holder := h.table.HolderOf(resolved); {
	case holder.Kind == mounttable.Automount:
		f.Obstacle = fmt.Sprintf("is on the disk at %s, which is not mounted", holder.Point)
	case mounttable.IsNetworkFileSystem(holder.Kind):
		f.Obstacle = "would be on a network share"
	case onRootDisk && (isBelow("/mnt") || isBelow("/media")):
		f.Obstacle = "would be on the root file system, so its disk may not be mounted"
	}
	f.Device, f.AvailableBytes = spaceAt(resolved)
}

// spaceAt returns the file system of a path and its free space. Both are zero if that cannot be examined.
func spaceAt(path string) (device, available uint64) {
	var file unix.Stat_t
	var disk unix.Statfs_t
	if unix.Stat(path, &file) != nil || unix.Statfs(path, &disk) != nil {
		return 0, 0
	}
	return uint64(file.Dev), disk.Bavail * uint64(disk.Bsize) //nolint:unconvert // it has 32 bits on some platforms
}

// usersOf returns the running containers that mount a path, a part of it or a folder above it, each with only those
// mounts. A system path does not count, because a monitor may mount the whole machine.
func (h hostView) usersOf(path string) (users []container.Summary) {
	for _, c := range h.running {
		c.Mounts = slices.DeleteFunc(slices.Clone(c.Mounts), func(m container.MountPoint) bool {
			isFolder := m.Type == mount.TypeBind && claims.KindOf(nil, claims.Bind(m.Source)) == claims.Folder
			return !isFolder || !claims.Overlap(m.Source, path)
		})
		if len(c.Mounts) > 0 {
			users = append(users, c)
		}
	}
	return users
}

// checkSourceFolder returns an error unless a path can still be copied as it was planned.
func checkSourceFolder(ctx context.Context, e *localengine.Engine, planned *skep.MovedVolume, last bool) error {
	host, err := viewHost(ctx, e)
	if err != nil {
		return err
	}
	switch f, err := host.inspect(planned); {
	case err != nil:
		return err
	case f.Kind != skep.InspectedFolder_PLAIN || f.Folder.IsFile != planned.IsFile:
		return model.Errorf(model.Precondition, "it was deleted or replaced")
	case len(f.Outsiders) > 0 && !planned.ReadOnly:
		return model.Errorf(model.Precondition, "container %s uses it: run 'docker stop %[1]s' there", f.Outsiders[0])
	case !last || planned.ReadOnly:
		return nil
	}
	for _, c := range host.usersOf(planned.Name) {
		if slices.ContainsFunc(c.Mounts, func(m container.MountPoint) bool { return m.RW }) {
			return fmt.Errorf("container %s still uses it", localengine.NameOf(c))
		}
	}
	return nil
}

// stageBeside returns the stage of a path, which is in the same directory and therefore on the same file system.
func stageBeside(moveID string, planned *skep.MovedVolume) (mirror.Stage, error) {
	parent, base := filepath.Split(planned.Name)
	if filepath.Clean(planned.Name) != planned.Name || base == "" || moveID == "" || strings.Contains(moveID, "/") {
		return mirror.Stage{}, model.Errorf(model.Invalid, "it is not a clean, absolute path")
	}
	return stageAt(filepath.Join(parent, fmt.Sprintf(".%.200s.%s%s", base, claims.StagingPrefix, moveID)))
}

// prepareStageBeside returns the stage of a path, and creates the directories above it as the source has them. One of
// them may be all that keeps other users from the files.
func prepareStageBeside(moveID string, planned *skep.MovedVolume) (mirror.Stage, error) {
	stage, err := stageBeside(moveID, planned)
	if err != nil {
		return stage, err
	}
	for _, parent := range planned.Parents {
		if !claims.Within(filepath.Dir(planned.Name), parent.Path) {
			return stage, model.Errorf(model.Invalid, "%s is not above it", parent.Path)
		}
		if err := os.Mkdir(parent.Path, 0o700); errors.Is(err, fs.ErrExist) {
			continue
		} else if err != nil {
			return stage, err
		}
		if err := errors.Join(os.Chown(parent.Path, int(parent.Uid), int(parent.Gid)), unix.Chmod(parent.Path, parent.Mode)); err != nil {
			return stage, err
		}
	}
	return stage, nil
}

func replacedPath(moveID, path string) string { return path + "." + state.ReplacedSuffix(moveID) }

// installFolder puts the verified copy at a path that is missing, empty or an expected outdated copy. It returns where
// that copy is kept, or "".
func installFolder(ctx context.Context, e *localengine.Engine, moveID string, planned *skep.MovedVolume) (replaced string, _ error) {
	stage, err := stageBeside(moveID, planned)
	if err != nil {
		return "", err
	}
	if !stage.Installed(planned.Name) {
		if err := checkReplaceable(ctx, e, planned); err != nil {
			return "", err
		}
	}
	keepAt := replacedPath(moveID, planned.Name)
	if err := stage.Replace(planned.Name, keepAt); err != nil {
		return "", err
	}
	if isMissing(keepAt) {
		return "", nil
	}
	return keepAt, nil
}

func checkReplaceable(ctx context.Context, e *localengine.Engine, planned *skep.MovedVolume) error {
	host, err := viewHost(ctx, e)
	if err != nil {
		return err
	}
	f, err := host.inspect(planned)
	if err != nil || f.Kind == skep.InspectedFolder_MISSING {
		return err
	}
	if f.Kind != skep.InspectedFolder_PLAIN || !f.Empty && !planned.ReplacesCopy {
		return model.Errorf(model.Precondition, "other files have appeared there")
	}
	if name := host.holderOfFiles(planned.Name); name != "" {
		return model.Errorf(model.Precondition, "container %s uses it", name)
	}
	return nil
}

// holderOfFiles returns the name of a running container that would keep the files of a path if that were renamed, or "".
func (h hostView) holderOfFiles(path string) string {
	for _, c := range h.usersOf(path) {
		if slices.ContainsFunc(c.Mounts, func(m container.MountPoint) bool { return claims.Within(m.Source, path) }) {
			return localengine.NameOf(c)
		}
	}
	return ""
}

// cleanFolders removes the stages of a request's folders, after it has taken back those among its volumes.
func cleanFolders(ctx context.Context, e *localengine.Engine, r *skep.NodeMoveRequest) error {
	if len(r.Folders) == 0 {
		return nil
	}
	host, err := viewHost(ctx, e)
	if err != nil {
		return err
	}
	for _, planned := range r.Folders {
		stage, err := stageBeside(r.MoveId, planned)
		if err != nil {
			return err
		}
		if isMissing(stage.Dir) {
			continue
		}
		isAbandoned := slices.ContainsFunc(r.Volumes, func(v *skep.MovedVolume) bool { return v.Name == planned.Name })
		if isAbandoned && host.holderOfFiles(planned.Name) == "" { // a copy that has found a user stays
			if err := stage.TakeBack(planned.Name, replacedPath(r.MoveId, planned.Name)); err != nil {
				return err
			}
		}
		if err := os.RemoveAll(stage.Dir); err != nil {
			return err
		}
	}
	return nil
}
