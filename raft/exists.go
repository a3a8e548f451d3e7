package raft

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"skep/internal/sys/vfs"
)

// Exists reports whether dir contains a raft log or snapshot.
func Exists(fsys vfs.FS, dir string) (bool, error) {
	for _, part := range []string{"log", "snapshots"} {
		names, err := fsys.List(path.Join(dir, part))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, fmt.Errorf("look for a raft log in %s: %w", dir, err)
		}
		if len(names) > 0 {
			return true, nil
		}
	}
	return false, nil
}
