package hostfolders

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"skep/api/skep"
	"skep/internal/data/claims"
)

// This file creates the folders below /tmp and /run again that a reboot has deleted. It does so only for those that a
// deploy has created, because any other path may be the place of another program's socket or file.

// maxTemporaryFolders is the number of records above which the oldest is deleted.
const maxTemporaryFolders = 1000

// isTemporary reports whether a new folder would be lost at a reboot. One on a disk that is mounted below /tmp is not.
func (m disks) isTemporary(folder string) bool {
	parent, err := filepath.EvalSymlinks(NearestEntry(folder))
	if err != nil || !claims.IsTemporaryFolder(folder) {
		return false
	}
	isMovedAway := !claims.Within(parent, "/tmp") && !claims.Within(parent, "/run")
	return !isMovedAway && slices.Contains([]string{"/", "/tmp", "/run"}, m.table.HolderOf(parent).Point)
}

// recordTemporary remembers a folder that is about to be created.
func (t *Tracker) recordTemporary(folder string) error {
	return t.EditTemporary(func(created *[]string) bool {
		if slices.Contains(*created, folder) {
			return false
		}
		*created = append(*created, folder)
		*created = (*created)[max(0, len(*created)-maxTemporaryFolders):]
		return true
	})
}

// wasCreated reports whether a deploy has created a path as a temporary folder.
func (t *Tracker) wasCreated(path string) (found bool) {
	if !claims.IsTemporaryFolder(path) {
		return false
	}
	_ = t.EditTemporary(func(created *[]string) bool { // it fails only to save
		found = slices.Contains(*created, filepath.Clean(path))
		return false
	})
	return found
}

// restoreTemporary creates those of some folders again that a deploy has created. After a failure, the engine rejects
// the task that needs the folder.
func (t *Tracker) restoreTemporary(ctx context.Context, folders []string) {
	for _, folder := range folders {
		if !t.wasCreated(folder) {
			continue
		}
		if err := os.MkdirAll(folder, folderMode); err != nil && !errors.Is(err, fs.ErrExist) {
			t.Log.WarnContext(ctx, "failed to create a temporary folder again", slog.String("folder", folder), slog.Any("error", err))
		}
	}
}

// AssumeRestored changes the kind of each missing path that is created again before a task mounts it.
func (t *Tracker) AssumeRestored(kinds map[string]skep.NodePath_Kind) {
	for path, kind := range kinds {
		if kind == skep.NodePath_MISSING && t.wasCreated(path) {
			kinds[path] = skep.NodePath_LOCAL_FOLDER
		}
	}
}
