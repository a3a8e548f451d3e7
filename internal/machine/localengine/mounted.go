package localengine

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"

	"skep/api/skep"
	"skep/internal/text/escape"
	"skep/internal/volumes/claims"
	"skep/model"
)

// This file keeps backups, restores and moves away from what the root disk has under the mount point of a missing disk.

// RequireMounted returns an error of the kind Unavailable if a recorded disk with files of a folder is not mounted.
// It does not access the folder, so it never hangs. If it cannot read the records, it returns nil.
func (d *Disk) RequireMounted(ctx context.Context, folder string) error {
	machine, err := d.readDisks()
	if err != nil {
		d.Log.WarnContext(ctx, "using a folder without knowing whether its disk is mounted", slog.String("folder", folder), slog.Any("error", err))
		return nil
	}
	missing := machine.recorded.unmounted(machine.table, filepath.Clean(folder))
	if missing == "" {
		return nil
	}
	return model.Errorf(model.Unavailable, "folder %s is on the disk at %s, which is not mounted; "+
		"mount the disk, or run 'swarmctl volume confirm %s' to use the folder as it is", missing, machine.recorded[missing], escape.Argument(missing))
}

// unmounted returns a recorded folder that shares files with path and lacks its disk, or "".
func (points MountPoints) unmounted(table mountTable, path string) string {
	_, hasOwnRecord := points[path]
	for _, folder := range slices.Sorted(maps.Keys(points)) {
		// A folder that was accepted without its disk does not depend on those above it.
		inherits := !hasOwnRecord && claims.Within(path, folder)
		if !inherits && !claims.Within(folder, path) {
			continue
		}
		// An automount hides the root disk, and the caller's first access waits for it.
		if point := points[folder]; !table.isMounted(point) && table.holderOf(point).kind != automount {
			return folder
		}
	}
	return ""
}

// Move is [Engine.Move], but refuses to judge a folder whose disk is not mounted.
func (d *Disk) Move(
	ctx context.Context, r *skep.NodeMoveRequest, in io.ReadCloser, out io.Writer, progress func(uint64),
) (*skep.NodeMoveReply, error) {
	folders := slices.Clone(r.GetPaths())
	for _, v := range slices.Concat(r.GetFolders(), r.GetVolumes()) {
		// A folder such as / contains every disk, and is never copied.
		if claims.KindOf(nil, claims.Bind(v.Name)) == claims.Folder && filepath.IsAbs(v.Name) {
			folders = append(folders, v.Name)
		}
	}
	for _, folder := range folders {
		if err := d.RequireMounted(ctx, folder); err != nil {
			return nil, model.Errorf(model.Precondition, "%s", err.Error())
		}
	}
	return d.Engine.Move(ctx, r, in, out, progress)
}
