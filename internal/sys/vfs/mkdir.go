package vfs

import (
	"errors"
	"io/fs"
	"path"
)

// MakeDir durably creates dir and any missing parents with mode 0700.
func MakeDir(fsys FS, dir string) error {
	dir = path.Clean(dir)
	if _, err := fsys.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	parent := path.Dir(dir)
	if parent != dir {
		if err := MakeDir(fsys, parent); err != nil {
			return err
		}
	}
	if err := fsys.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return fsys.SyncDir(parent)
}
