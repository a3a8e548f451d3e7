package hostfolders

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/sys/mounttable"
	"skep/model"
)

// This file creates the missing folders of bind mounts, unless the machine suggests a typo or a disk that is not mounted.

// folderMode is the mode that Docker gives the folders that it creates.
const folderMode = 0o755

// disks is what a machine has mounted now, and where it has had its folders.
type disks struct {
	table    mounttable.Table
	recorded MountPoints
}

func (t *Tracker) readDisks() (disks, error) {
	table, err := mounttable.Read()
	if err != nil {
		return disks{}, err
	}
	found := disks{table: table}
	err = t.EditMountPoints(func(stored MountPoints) bool {
		found.recorded = maps.Clone(stored)
		return false
	})
	return found, err
}

// Prospects says for each missing path whether CreateFolders would create it. It returns nil if a disk hangs.
func (t *Tracker) Prospects(ctx context.Context, kinds map[string]skep.NodePath_Kind) map[string]*skep.FolderProspect {
	var missing []string
	for path, kind := range kinds {
		if kind == skep.NodePath_MISSING {
			missing = append(missing, path)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pathsTimeout)
	defer cancel()
	result := make(chan map[string]*skep.FolderProspect, 1)
	machine, err := t.readDisks()
	go func() {
		prospects := map[string]*skep.FolderProspect{}
		for _, path := range missing {
			if err != nil {
				prospects[path] = &skep.FolderProspect{Obstacle: "swarmd cannot tell which disks are mounted: " + err.Error()}
			} else {
				prospects[path] = machine.prospect(path)
			}
		}
		result <- prospects
	}()
	select {
	case prospects := <-result:
		return prospects
	case <-ctx.Done():
		return nil
	}
}

// CreateFolders creates the missing ones of some folders. It creates none if any has an obstacle.
func (t *Tracker) CreateFolders(ctx context.Context, request *skep.NodeCreateFolders) error {
	machine, err := t.readDisks()
	if err != nil {
		return fmt.Errorf("its swarmd cannot tell which disks are mounted: %w", err)
	}
	var missing []string
	for _, path := range request.GetPaths() {
		if _, err := os.Stat(path); err == nil {
			continue
		}
		if obstacle := machine.prospect(path).Obstacle; obstacle != "" {
			return model.Errorf(model.Precondition, "%s", obstacle)
		}
		missing = append(missing, path)
	}
	if err := ctx.Err(); err != nil { // the leader has refused the deploy meanwhile
		return err
	}
	for _, path := range missing {
		path = filepath.Clean(path)
		if machine.isTemporary(path) {
			if err := t.recordTemporary(path); err != nil {
				return fmt.Errorf("its swarmd failed to save its state: %w", err)
			}
		}
		if err := os.MkdirAll(path, folderMode); err != nil {
			return model.Errorf(model.Precondition, "%w", err)
		}
	}
	return nil
}

// prospect judges a path that does not exist.
func (m disks) prospect(path string) *skep.FolderProspect {
	refuse := func(format string, args ...any) *skep.FolderProspect {
		return &skep.FolderProspect{Obstacle: fmt.Sprintf(format, args...)}
	}
	if !filepath.IsAbs(path) {
		return refuse("its path is not absolute")
	}
	path = filepath.Clean(path)
	parent := NearestEntry(path)
	realParent, err := filepath.EvalSymlinks(parent)
	if err != nil {
		return refuse("%s leads nowhere, as when a disk is not mounted", parent)
	}
	realPath := filepath.Join(realParent, path[len(parent):])
	isBelow := func(dir string) bool { return claims.Within(path, dir) || claims.Within(realPath, dir) }
	for _, point := range slices.Sorted(maps.Values(m.recorded)) {
		if isBelow(point) && !m.table.IsMounted(point) {
			return refuse("the disk at %s is not mounted", point)
		}
	}
	holder := m.table.HolderOf(realParent)
	mayBeEmpty := holder.Point == realParent || slices.Contains([]string{"/opt", "/srv", "/tmp"}, parent)
	switch empty, err := IsEmptyFolder(realParent); {
	case holder.Kind == mounttable.Automount:
		return refuse("the disk at %s is not mounted", holder.Point)
	case realParent == "/":
		return refuse("none of the folders above it exists")
	case holder.Point == "/" && (isBelow("/mnt") || isBelow("/media")):
		return refuse("it would be on the root file system, so its disk may not be mounted")
	case err != nil:
		return refuse("%v", err)
	case empty && !mayBeEmpty:
		return refuse("%s is empty, so its disk may not be mounted", parent)
	case mounttable.IsNetworkFileSystem(holder.Kind):
		return &skep.FolderProspect{Kind: skep.NodePath_OTHER}
	}
	return &skep.FolderProspect{Kind: skep.NodePath_LOCAL_FOLDER}
}

// NearestEntry returns the longest part of a clean, absolute path that is not known to be missing. It may be a broken link.
func NearestEntry(path string) string {
	for {
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) || path == "/" {
			return path
		}
		path = filepath.Dir(path)
	}
}

// IsEmptyFolder reports whether the folder at path has no entries.
func IsEmptyFolder(path string) (bool, error) {
	dir, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer dir.Close()
	if _, err = dir.Readdirnames(1); errors.Is(err, io.EOF) {
		return true, nil
	}
	return false, err
}
