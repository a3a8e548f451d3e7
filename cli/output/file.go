package output

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"skep/internal/sys/vfs"
)

// CreateFile durably creates a new file with mode 0600. The file gets its name only once write has
// succeeded.
func CreateFile(name string, write func(io.Writer) error) error {
	errExists := fmt.Errorf("%s already exists: choose another name, or remove it", name)
	if _, err := os.Lstat(name); err == nil {
		return errExists
	}
	temp, err := os.CreateTemp(filepath.Dir(name), ".swarmctl-*.partial")
	if err != nil {
		return fmt.Errorf("create %s: %w", name, errors.Unwrap(err))
	}
	defer func() { _ = os.Remove(temp.Name()) }()
	defer temp.Close()
	if err := write(temp); err != nil {
		return err
	}
	if err := temp.Sync(); err != nil {
		return err
	}
	// Unlike a rename, a link never replaces a file. Some file systems do not support links.
	if err = os.Link(temp.Name(), name); errors.Is(err, fs.ErrExist) {
		return errExists
	} else if err != nil {
		if err := os.Rename(temp.Name(), name); err != nil {
			return err
		}
	}
	return vfs.OS().SyncDir(filepath.Dir(name))
}
