package hostfolders

import (
	"context"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"

	"skep/internal/data/claims"
	"skep/internal/sys/escape"
	"skep/internal/sys/mounttable"
	"skep/model"
)

// This file keeps backups, restores and moves away from what the root disk has under the mount point of a missing disk.

// RequireMounted returns an error of the kind Unavailable if a recorded disk with files of a folder is not mounted.
// It does not access the folder, so it never hangs. If it cannot read the records, it returns nil.
func (t *Tracker) RequireMounted(ctx context.Context, folder string) error {
	machine, err := t.readDisks()
	if err != nil {
		t.Log.WarnContext(ctx, "using a folder without knowing whether its disk is mounted", slog.String("folder", folder), slog.Any("error", err))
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
func (points MountPoints) unmounted(table mounttable.Table, path string) string {
	_, hasOwnRecord := points[path]
	for _, folder := range slices.Sorted(maps.Keys(points)) {
		// A folder that was accepted without its disk does not depend on those above it.
		inherits := !hasOwnRecord && claims.Within(path, folder)
		if !inherits && !claims.Within(folder, path) {
			continue
		}
		// An automount hides the root disk, and the caller's first access waits for it.
		if point := points[folder]; !table.IsMounted(point) && table.HolderOf(point).Kind != mounttable.Automount {
			return folder
		}
	}
	return ""
}
