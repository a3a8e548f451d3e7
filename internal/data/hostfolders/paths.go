package hostfolders

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"skep/api/skep"
	"skep/internal/sys/mounttable"
)

// pathsTimeout ends the wait for a network share that hangs.
const pathsTimeout = 2 * time.Second

// PathKinds describes the paths of this machine. It leaves out those that it cannot examine.
func PathKinds(ctx context.Context, paths []string) map[string]skep.NodePath_Kind {
	ctx, cancel := context.WithTimeout(ctx, pathsTimeout)
	defer cancel()
	table, _ := mounttable.Read() // without it, every folder counts as local
	results := make(chan *skep.NodePath, len(paths))
	for _, p := range paths {
		go func() { results <- &skep.NodePath{Path: p, Kind: pathKind(table, p)} }()
	}
	kinds := map[string]skep.NodePath_Kind{}
	for range paths {
		select {
		case r := <-results:
			if r.Kind != skep.NodePath_UNKNOWN {
				kinds[r.Path] = r.Kind
			}
		case <-ctx.Done():
			return kinds
		}
	}
	return kinds
}

// pathKind describes a path, given the machine's table of mounts.
func pathKind(table mounttable.Table, path string) skep.NodePath_Kind {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return skep.NodePath_MISSING
	}
	resolved, errResolve := filepath.EvalSymlinks(path)
	switch {
	case err != nil || errResolve != nil:
		return skep.NodePath_UNKNOWN
	case !info.IsDir() || mounttable.IsNetworkFileSystem(table.HolderOf(resolved).Kind):
		return skep.NodePath_OTHER
	}
	return skep.NodePath_LOCAL_FOLDER
}
