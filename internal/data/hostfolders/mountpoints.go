package hostfolders

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/sys/mounttable"
)

// maxMountPoints is the number of records above which those of unused folders are deleted.
const maxMountPoints = 1000

// MountPoints has the mount point that holds each folder of a task, by the folder's path. The node remembers them,
// because nothing else shows after a reboot that a folder belongs on a disk that has yet to be mounted.
type MountPoints map[string]string

// Tracker examines and creates the machine's folders, and remembers their mount points. All exported fields are required.
type Tracker struct {
	// EditMountPoints calls edit with the stored record, which is not nil, and saves it if edit returns true.
	EditMountPoints func(edit func(MountPoints) bool) error
	// EditTemporary does the same with the temporary folders that deploys have created, oldest first.
	EditTemporary func(edit func(*[]string) bool) error
	Log           *slog.Logger

	resolver pathResolver
}

// CheckFolders returns the folders whose disk is not mounted, and records the mount points of the others. It also
// restores the temporary folders, and returns the missing files.
func (t *Tracker) CheckFolders(ctx context.Context, request *skep.NodeCheckFolders) (*skep.NodeFolders, error) {
	t.restoreTemporary(ctx, request.GetTemporaryFolders())
	resolved := t.Resolve(ctx, request.GetFolders())
	table, err := mounttable.Read()
	if err != nil {
		return nil, fmt.Errorf("its swarmd failed to read the table of mounts: %w", err)
	}
	reply := &skep.NodeFolders{MissingFiles: missingFiles(ctx, request.GetFiles())}
	err = t.EditMountPoints(func(points MountPoints) bool {
		before := maps.Clone(points)
		for _, folder := range request.GetFolders() {
			point, recorded := points[folder]
			if !recorded || table.IsMounted(point) {
				points.record(table, folder, resolved[folder])
				continue
			}
			reply.Unmounted = append(reply.Unmounted, &skep.UnmountedFolder{Path: folder, MountPoint: point})
			if request.GetAccept() {
				delete(points, folder)
			}
		}
		return !maps.Equal(before, points)
	})
	if err == nil {
		return reply, nil
	}
	if request.GetAccept() {
		return nil, fmt.Errorf("its swarmd failed to save its state: %w", err)
	}
	// A full disk prevents new records, but the answer from the stored ones is still true.
	t.Log.WarnContext(ctx, "failed to record the mount points of folders", slog.Any("error", err))
	return reply, nil
}

// missingFiles returns the paths that are known to be missing, or to be a folder.
func missingFiles(ctx context.Context, paths []string) (missing []string) {
	for path, kind := range PathKinds(ctx, paths) {
		if kind == skep.NodePath_MISSING || kind == skep.NodePath_LOCAL_FOLDER {
			missing = append(missing, path)
		}
	}
	return missing
}

// record notes the mount point of a folder that leads to the path resolved, which is empty if it cannot be reached.
func (points MountPoints) record(table mounttable.Table, folder, resolved string) {
	if resolved == "" {
		return
	}
	switch holder := table.HolderOf(resolved); {
	case holder.Kind == mounttable.Automount: // its disk has failed to mount
	case holder.Point == "", claims.Temporary(holder.Point): // a machine may mount /tmp at one boot and not at the next
		points[folder] = "/"
	default:
		points[folder] = holder.Point
	}
}

// RecordNewFolders records the mount points of the folders that no check has seen, such as those of the tasks that an
// earlier release has started. It leaves the others alone, so that their disks can sleep.
func (t *Tracker) RecordNewFolders(ctx context.Context, inUse []string) {
	if len(inUse) == 0 {
		return
	}
	var unrecorded []string
	err := t.EditMountPoints(func(points MountPoints) bool {
		unrecorded = slices.DeleteFunc(slices.Clone(inUse), func(folder string) bool { return points[folder] != "" })
		before := len(points)
		if before > maxMountPoints {
			maps.DeleteFunc(points, func(folder, _ string) bool { return !slices.Contains(inUse, folder) })
		}
		return len(points) < before
	})
	if err == nil && len(unrecorded) > 0 {
		_, err = t.CheckFolders(ctx, &skep.NodeCheckFolders{Folders: unrecorded})
	}
	if err != nil {
		t.Log.DebugContext(ctx, "failed to record the mount points of folders", slog.Any("error", err))
	}
}
