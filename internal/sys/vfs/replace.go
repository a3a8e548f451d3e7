package vfs

import (
	"errors"
	"io/fs"
	"path"
	"syscall"
)

// NewSuffix follows the name of a file while [ReplaceFile] writes it.
const NewSuffix = ".new"

// ReplaceFile gives a file new contents and mode 0600, atomically and durably. Only one call may write a file at a time.
func ReplaceFile(fsys FS, name string, data []byte) error {
	temp := name + NewSuffix
	// A leftover file would keep its permissions.
	if err := fsys.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := writeSynced(fsys, temp, data); err != nil {
		_ = fsys.Remove(temp) // the disk may be full
		return err
	}
	if err := fsys.Rename(temp, name); err != nil {
		_ = fsys.Remove(temp)
		return err
	}
	err := fsys.SyncDir(path.Dir(name))
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil // a shared folder, such as a home directory on SMB, cannot sync directories
	}
	return err
}

func writeSynced(fsys FS, name string, data []byte) error {
	file, err := fsys.Create(name)
	if err != nil {
		return err
	}
	if _, err := file.Write(data); err != nil {
		return errors.Join(err, file.Close())
	}
	return errors.Join(file.Sync(), file.Close())
}
